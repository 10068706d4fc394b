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
  expect "its unit is the package's" "$(cksum <"$(shown FragmentPath $user@controller)")" "$(cksum </usr/lib/systemd/system/$user@.service)"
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

# answering NAME ANSWER [LINE OF service.ini...] is a worker with a trial-job.
answering() {
  folder "$1" 'PATH=/usr/lib/tidegate/bin:$PATH; exec node worker.mjs "$1"' "${@:3}"
  echo 'printf a#1' >"/srv/$1/trial-job"
  printf '%s\n' "import { dial } from 'tidegate/nng';" "await (await dial('rep0', process.argv[2])).serve(() => '$2');" >"/srv/$1/worker.mjs"
}

judge_answers() {
  answering judged '!failed no model'
  refuses "a version that answers !failed is refused" '!failed no model' tidegate-worker judged /srv/judged
  answering judged '!later no database'
  holds "one that answers !later is installed, and its answer shown" "$(put judged 2>&1)" '!later no database'
  drop judged
}

# The drop-in does what systemd does where it cannot make a network namespace.
lack_namespaces() {
  local settings=/run/systemd/system/$user-trial@.service.d
  mkdir $settings
  printf '[Service]\nPrivateNetwork=false\n' >$settings/none.conf
  answering near 1
  put near
  say "ok: without a namespace, a worker on ipc passes its trial"
  answering near '!failed no model'
  refuses "and a bad one fails it" '!failed no model' tidegate-worker near /srv/near
  keep_readings tcp://127.0.0.1:9900
  answering near 1
  echo RestrictAddressFamilies= >>$settings/none.conf
  refuses "no trial runs if nothing keeps it off the network" 'off the network' tidegate-worker near /srv/near
  sed -i 's#tcp://127.0.0.1:9900#abstract://far#' $etc/tidegate.d/far.conf
  refuses "or from an abstract address" 'from abstract://' tidegate-worker near /srv/near
  rm -r $settings $etc/tidegate.d/far.conf
  tidegate ctl reload >/dev/null
  drop near
}

# The files lie as `npm install --global` leaves them.
use_npm_package() {
  local package=/usr/local/lib/node_modules/tidegate
  mkdir -p ${package%/*}
  mv /usr/lib/tidegate $package
  sed -i '1i #!/usr/bin/env node' $package/dist/main.js
  chmod +x $package/dist/main.js
  ln -s $package/bin/node /usr/local/bin/node
  ln -s $package/dist/main.js /usr/local/bin/tidegate
  answering npm 1
  sh /usr/share/doc/tidegate/examples/site/install-worker.sh npm /srv/npm || failed "a worker beside the npm package"
  say "ok: a JavaScript worker finds the npm package"
  drop npm
  rm /usr/local/bin/{node,tidegate}
  mv $package /usr/lib/tidegate
  hash -r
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
  folder gpio 'exec sleep infinity' User=root
  put plain --force
  holds "two users of one state are named" "$(put gpio 2>&1)" 'the users root tidegate-worker take'
  folder gpio 'while echo root >>"$STATE_DIRECTORY/gpio"; do sleep 0.2; done' User=root StateDirectory= StateDirectory=gpio
  expect "a state of its own ends that" "$(put gpio 2>&1 | grep -c 'from each other')" 0
  check_shared
}

check_shared() {
  local name
  for name in plain gpio plain; do systemctl restart $user@$name && sleep 1; done
  expect "root and the others keep their state" "$(shown NRestarts $user@plain) $(shown NRestarts $user@gpio)" "0 0"
  drop gpio
  drop plain
}

# guarded NAME is a process of that user. It reads a file that only the user's own group may read, and writes its state.
guarded() {
  id "$1" &>/dev/null || useradd --user-group "$1"
  install -m 0040 -o nobody -g "$1" /dev/null "/etc/only-$1"
  folder "$1" "while cat /etc/only-$1 && echo >>$state/$1; do sleep 0.2; done" "User=$1"
}

keep_own_group() {
  local name
  for name in pi root; do
    guarded $name
    put $name
    say "ok: User=$name has its own group and the state"
    drop $name
  done
}

own_folders() {
  local kinds=(State Runtime Cache Logs)
  folder own 'exec sleep infinity' RuntimeDirectory=empty
  put own
  expect "the trial's end leaves the real process its folder" "$(stat -c %U /run/empty)" $user
  folder own 'set -e; for d in $STATE_DIRECTORY $RUNTIME_DIRECTORY $CACHE_DIRECTORY $LOGS_DIRECTORY /var/lib/own; do echo start >>$d/f; done
exec sleep infinity' StateDirectory= "${kinds[@]/%/Directory=own}"
  put own
  put own
  expect "only the real starts have written to a process's own folders" "$(cat /var/{lib,log}/own/f /run/own/f | wc -l)" 7
  echo 'wc -l </var/lib/own/f | sed "s/$/ lines/"' >/srv/own/run
  refuses "the trial has a copy of that state" '4 lines' tidegate-worker own /srv/own
  drop own
}

save_on_windows() {
  local said
  mkdir -p /srv/windows
  printf '\xef\xbb\xbfecho "[$1] [$WORD]" >$STATE_DIRECTORY/windows\r\nexec sleep infinity\r\n' >/srv/windows/run
  printf '\xef\xbb\xbfEnvironment=WORD=read\r\n' >/srv/windows/service.ini
  holds "a missing bridge is named" "$(put windows)" 'No bridge listens'
  expect "files from Windows work, even without a heading" "$(cat $state/windows)" '[ipc:///run/tidegate/windows.ipc] [read]'
  printf '[Service]\nPrivateDevice=false\n' >/srv/windows/service.ini
  said=$(tidegate-worker windows /srv/windows 2>&1) || failed "a misspelt key: $said"
  holds "a misspelt key is named, and the folder installed" "$said" 'service.ini:2: Unknown key'
  printf '%s\n' '[Service]' PrivateDevices=flase 'RestrictAddressFamilies=AF_INET AF_INET6  # for Modbus' \
    After=network-online.target StartLimitIntervalSec=0 >/srv/windows/service.ini
  said=$(tidegate-worker windows /srv/windows 2>&1) || failed "lines that systemd ignores: $said"
  holds "so is a misspelt value" "$said" 'service.ini:2: Failed to parse'
  expect "and each other line that systemd ignores" "$(grep -o '^service.ini:[0-9]*' <<<"$said" | uniq | wc -l)" 4
  echo true >/srv/windows/run
  refuses "such a folder still has its trial" 'has ended' tidegate-worker windows /srv/windows
  printf '\xff\xfe[\0' >/srv/windows/service.ini
  refuses "UTF-16 is named" UTF-16 tidegate-worker windows /srv/windows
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
  local pid
  pid=$(shown MainPID $user@controller)
  dpkg --remove tidegate >/dev/null
  expect "a removal leaves a process its unit" "$(shown LoadState $user@controller)" loaded
  install_package
  expect "and it runs through the removal and the installation" "$(shown MainPID $user@controller)" "$pid"
}

purge_unused() {
  install_package
  dpkg --purge tidegate >/dev/null
  expect "a purge removes accounts that own nothing" "$(grep tidegate /etc/passwd /etc/group || true)" ""
}

# A site of 4.0.0, with its worker, a process of root, an ordinary one, and one with a state of its own.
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
  folder gpio 'while echo root >>"$STATE_DIRECTORY/gpio"; do sleep 0.2; done' User=root Group=$user StateDirectory= StateDirectory=gpio
  sh /srv/old/install-worker.sh --force plain /srv/plain
  folder own 'echo "$STATE_DIRECTORY" | tee /var/lib/own/paths; exec sleep infinity' 'StateDirectory=own zone'
  sh /srv/old/install-worker.sh --force own /srv/own
  cp /var/lib/own/paths /srv/paths-400
  sh /srv/old/install-worker.sh --force gpio /srv/gpio
}

# The only process of a box has User=root, and the unit of 4.0.0.
keep_sole_owner() {
  local name=root
  dpkg --fsys-tarfile /opt/4.0.0.deb | tar -xO ./usr/share/doc/tidegate/examples/site/$user@.service >/etc/systemd/system/$user@.service
  drop controller
  guarded $name
  cp -r /srv/$name /tmp/current && install -d /opt/site/workers/$name && mv /tmp/current /opt/site/workers/$name
  install -D -m 0644 /srv/$name/service.ini /etc/systemd/system/$user@$name.service.d/00-folder.conf
  systemctl daemon-reload
  systemctl start $user@$name
  soon test -O $state/$name -a -O $state
  put $name
  expect "the only user keeps its state" "$(stat -c %U $state $state/$name | xargs)" "root root"
}

upgrade_site() {
  local pid
  pid=$(shown MainPID $worker)
  dpkg -i /opt/t.deb >/dev/null || failed "the upgrade"
  expect "the worker runs through the upgrade" "$(shown MainPID $worker)" "$pid"
}

update_site() {
  tidegate-worker site /srv/site/worker || failed "the update of a worker of 4.0.0"
  expect "the package's unit has taken over" "$(cksum <"$(shown FragmentPath $worker)")" "$(cksum </usr/lib/systemd/system/$user@.service)"
  check_shared
  rm /var/lib/own/paths
  systemctl restart $user@own
  soon test -s /var/lib/own/paths
  expect "STATE_DIRECTORY is $(cat /srv/paths-400), as under 4.0.0" "$(cat /var/lib/own/paths)" "$(cat /srv/paths-400)"
  expect "also in the trial" "$(put own 2>&1 | grep ^/var/lib)" "$(cat /srv/paths-400)"
  drop own
}

return_site() {
  tidegate-worker --back site || failed "--back"
  holds "the worker of 4.0.0 is back" "$(tail -1 $current/worker.py)" '# of 4.0.0'
}
