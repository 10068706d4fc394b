# What a container does for the part `services` of changes.ts, beside the steps of change-steps.sh.
state=/var/lib/tidegate-worker

# folder NAME RUN [LINE OF service.ini...]
folder() {
  rm -rf "/srv/$1" && mkdir -p "/srv/$1"
  printf '%s\n' "$2" >"/srv/$1/run"
  [ $# = 2 ] || printf '%s\n' '[Service]' "${@:3}" >"/srv/$1/service.ini"
}
put() { tidegate-worker "${@:2}" "$1" "/srv/$1" || failed "the installation of $1"; }
drop() { tidegate-worker --remove "$1" >/dev/null || failed "the removal of $1"; }
soon() { local end=$((SECONDS + 120)); until "$@"; do ((SECONDS < end)) || failed "timeout: $*"; sleep 0.2; done; }
has() { [ "$(cat "$1" 2>/dev/null)" = "$2" ]; }

check_controller() {
  tidegate pub -r -q 1 -t limits/battery -m 3000
  is_controlled() { mosquitto_pub -t meter/grid -m 9000 && mosquitto_sub -t battery/set -C 1 -W 5 | grep -q '"watts": -3000'; }
  soon is_controlled
  say "ok: the controller sets the battery"
  holds "it is listed" "$(tidegate-worker --list | tr -s ' ')" 'controller active (running) 0'
  expect "its unit is the package's" "$(realpath "$(shown FragmentPath $user@controller)")" "/usr/lib/systemd/system/$user@.service"
  refuses "the command alone installs nothing" usage tidegate-worker
}

# keep_readings ADDRESS: a process that dials this address is updated while readings come.
keep_readings() {
  local rights=
  [[ $1 != ipc:* ]] || rights=', ipc_mode = "0666"'
  install -d -o tidegate /run/elsewhere
  echo "bridges.nng.req.far { enable = true, req_url = \"$1\"$rights, work = [{ local_topic = far, result_topic = done }] }" >$etc/tidegate.d/far.conf
  tidegate ctl reload >/dev/null || failed "a reload with $1"
  folder far "exec /usr/lib/tidegate/bin/node far.mjs $1" 'RestrictAddressFamilies=AF_INET'
  cat >/srv/far/far.mjs <<'END'
import { appendFileSync } from 'node:fs';
import { dial } from 'tidegate/nng';
await (await dial('rep0', process.argv[2])).serve((job) => appendFileSync(`${process.env.STATE_DIRECTORY}/far`, `${job}\n`) ?? '');
END
  rm -f $state/far /tmp/updated
  put far --force
  (n=0; while [ $n -lt 300 ] || [ ! -e /tmp/updated ]; do echo $((++n)) && sleep 0.03; done) |
    tee /tmp/sent | mosquitto_pub -q 1 -t far -l &
  put far
  touch /tmp/updated
  wait $!
  soon is_empty nng:req:far
  expect "over $1, the real process has all $(wc -l </tmp/sent) readings" "$(sort -nu $state/far | cksum)" "$(cksum </tmp/sent)"
  drop far
}

need_network() {
  folder needy 'bash -c ": </dev/tcp/127.0.0.1/1883" && exec sleep infinity' 'RestrictAddressFamilies=AF_INET'
  refuses "a process that ends without the network is refused" 'no network' tidegate-worker needy /srv/needy
  put needy --force
  drop needy
}

run_no_hook() {
  local hook lines=()
  printf '[Service]\nExecStart=/bin/sh -c "echo OnSuccess >>/run/hooks"\n' >/run/systemd/system/hook.service
  for hook in ExecCondition ExecStartPre ExecStartPost ExecStop ExecStopPost; do lines+=("$hook=+/bin/sh -c 'echo $hook >>/run/hooks'"); done
  folder hooks 'exec sleep infinity' "${lines[@]}" SuccessExitStatus=1 '[Unit]' OnFailure=hook.service
  put hooks --force
  : >/run/hooks
  echo 'sleep 1' >/srv/hooks/run
  refuses "a version with hooks fails its trial" 'has ended' tidegate-worker hooks /srv/hooks
  expect "the trial has run none" "$(cat /run/hooks)" ""
  echo 'exec sleep infinity' >/srv/hooks/run
  put hooks
  expect "an update runs each once" "$(xargs </run/hooks)" "ExecStop ExecStopPost ExecCondition ExecStartPre ExecStartPost"
  drop hooks
}

# slow_version N SECONDS takes that long to stop. Its script and its settings both write N.
slow_version() {
  folder slow "trap 'sleep $2; echo $1 >$state/stopped; exit' TERM; echo $1 \$VERSION >$state/slow; sleep infinity & wait" \
    "Environment=VERSION=$1" KillMode=mixed
}
is_stopping() { [ "$(shown ActiveState $user@slow)" = deactivating ]; }
check_slow() {
  soon has $state/slow "$1 $1"
  holds "version $1 runs with its settings, and $2 is the previous one" "$(cat /opt/site/workers/slow/previous/service.ini)" "VERSION=$2"
}

interrupt_updates() {
  local signal version=1
  slow_version 1 12
  put slow --force
  for signal in INT HUP KILL; do
    slow_version $((++version)) $((version < 4 ? 3 : 0))
    setsid env --default-signal tidegate-worker --force slow /srv/slow >/tmp/said 2>&1 &
    soon is_stopping
    soon grep -q 'Waiting for' /tmp/said
    kill -$signal -- -$!
    wait $! 2>/dev/null || true
    check_slow $version $((version - 1))
    expect "after SIG$signal, the old one has had its time to stop" "$(cat $state/stopped)" $((version - 1))
  done
}

# freeze_after FOLDER VERSION: the switch to that version, or back, stands still after its rename to FOLDER.
freeze_after() {
  printf '#!/bin/sh\n/bin/mv "$@" || exit\ncase "$*" in */slow/%s) rm "$0"; touch /run/frozen; sleep infinity ;; esac\n' "$1" |
    install /dev/stdin /usr/local/bin/mv
  if [ "$2" = back ]; then set -- --back slow; else slow_version "$2" 0 && set -- --force slow /srv/slow; fi
  (PATH=/usr/local/bin:$PATH tidegate-worker "$@" >/dev/null 2>&1 &)
  soon test -e /run/frozen
  rm $state/slow
}

# As a power cut has left it under 4.0.0.
rescue_old_switch() {
  systemctl stop $user@slow
  mv /opt/site/workers/slow/{current,outgoing}
  tidegate-worker --back slow || failed "--back after an interrupted switch"
  check_slow "$1" "$2"
  drop slow
}

share_state() {
  folder plain 'while echo plain >>"$STATE_DIRECTORY/plain"; do sleep 0.2; done'
  folder gpio 'while echo root >>"$STATE_DIRECTORY/gpio"; do sleep 0.2; done' User=root
  put plain --force
  put gpio
  check_shared
}

check_shared() {
  local name
  for name in plain gpio plain; do systemctl restart $user@$name && sleep 1; done
  expect "root and the others keep their state" "$(shown NRestarts $user@plain) $(shown NRestarts $user@gpio)" "0 0"
  drop gpio
  drop plain
}

own_folders() {
  local kinds=(State Runtime Cache Logs)
  folder own 'exec sleep infinity' RuntimeDirectory=empty
  put own
  expect "the trial's end leaves the real process its folder" "$(stat -c %U /run/empty)" $user
  folder own 'set -e; for d in $STATE_DIRECTORY $RUNTIME_DIRECTORY $CACHE_DIRECTORY $LOGS_DIRECTORY /var/lib/own; do echo start >>$d/f; done
exec sleep infinity' "${kinds[@]/%/Directory=own}"
  put own
  put own
  expect "only the real starts have written to a process's own folders" "$(cat /var/{lib,cache,log}/own/f /run/own/f | wc -l)" 9
  echo 'wc -l </var/lib/own/f | sed "s/$/ lines/"' >/srv/own/run
  refuses "the trial has a copy of that state" '4 lines' tidegate-worker own /srv/own
  drop own
}

save_on_windows() {
  mkdir -p /srv/windows
  printf '\xef\xbb\xbfecho "[$1] [$WORD]" >$STATE_DIRECTORY/windows\r\nexec sleep infinity\r\n' >/srv/windows/run
  printf '\xef\xbb\xbfEnvironment=WORD=read\r\n' >/srv/windows/service.ini
  holds "a missing bridge is named" "$(put windows)" 'No bridge listens'
  expect "files from Windows work, even without a heading" "$(cat $state/windows)" '[ipc:///run/tidegate/windows.ipc] [read]'
  printf '[Service]\nPrivateDevice=false\n' >/srv/windows/service.ini
  refuses "a misspelt key is named" 'service.ini:2: Unknown key' tidegate-worker windows /srv/windows
  printf '[Service]\nPrivateDevices=flase\n' >/srv/windows/service.ini
  refuses "so is a misspelt value" 'service.ini:2: Failed to parse' tidegate-worker windows /srv/windows
  printf '\xff\xfe[\0' >/srv/windows/service.ini
  refuses "and UTF-16" UTF-16 tidegate-worker windows /srv/windows
  drop windows
}

try_large_job() {
  folder large 'exec /opt/site/bin/python large.py "$1"'
  echo 'head -c 5000000 /dev/zero' >/srv/large/trial-job
  printf '%s\n' 'import sys, pynng' 'socket = pynng.Rep0(recv_max_size=0)' 'socket.dial(sys.argv[1], block=False)' \
    'while len(job := socket.recv_msg().bytes) == 5000000: socket.send(job)' >/srv/large/large.py
  put large
  say "ok: a trial with a job of 5 MB"
  drop large
}

reinstall_package() {
  dpkg --remove tidegate >/dev/null
  expect "a removal stops the processes" "$(shown MainPID $user@controller)" 0
  install_package
  expect "an installation starts them again" "$(shown ActiveState $user@controller)" active
}

purge_unused() {
  install_package
  dpkg --purge tidegate >/dev/null
  expect "a purge removes accounts that own nothing" "$(grep tidegate /etc/passwd /etc/group || true)" ""
}

# A site of 4.0.0, with its worker, a process of root and an ordinary one.
install_site_400() {
  dpkg -i /opt/4.0.0.deb >/dev/null || failed "the install of 4.0.0"
  fetch_folder
  cp -r /usr/share/doc/tidegate/examples/site /srv/old
  cp /srv/site/{*.pem,*.key,devices,tidegate.toml} /srv/old
  make_venv pynng
  sh /srv/old/install.sh || failed "install.sh of 4.0.0"
  echo '# of 4.0.0' >>/srv/old/worker/worker.py
  sh /srv/old/install-worker.sh || failed "install-worker.sh of 4.0.0"
  folder plain 'while echo plain >>"$STATE_DIRECTORY/plain"; do sleep 0.2; done'
  folder gpio 'while echo root >>"$STATE_DIRECTORY/gpio"; do sleep 0.2; done' User=root Group=$user
  sh /srv/old/install-worker.sh --force plain /srv/plain
  # The two now take the state from each other, and end by turns.
  sh /srv/old/install-worker.sh --force gpio /srv/gpio || true
}

upgrade_site() {
  local pid
  pid=$(shown MainPID $worker)
  dpkg -i /opt/t.deb >/dev/null || failed "the upgrade"
  expect "the worker runs through the upgrade" "$(shown MainPID $worker)" "$pid"
}

update_site() {
  tidegate-worker site /srv/site/worker || failed "the update of a worker of 4.0.0"
  expect "the package's unit has taken over" "$(find /etc/systemd/system -name "$user@.service" -o -name 'tidegate*' -xtype l)" ""
  check_shared
}

return_site() {
  tidegate-worker --back site || failed "--back"
  holds "the worker of 4.0.0 is back" "$(tail -1 $current/worker.py)" '# of 4.0.0'
}
