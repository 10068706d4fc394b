# What a container does for changes.ts, beside the steps of site-steps.sh.
etc=/etc/tidegate
user=tidegate-worker
worker=tidegate-worker@site
current=/opt/site/workers/site/current
worker_said() { journalctl -b -u $worker -o cat | grep -c "$1" || true; }
worker_has_said() { [ "$(worker_said "$1")" -gt 0 ]; }
holds() { grep -qF -e "$3" <<<"$2" && say "ok: $1" || failed "$1: expected '$3' in '$2'"; }
source=/srv/site/worker/worker.py
backup=/media/usb/plant-7

install_worker() {
  local pid
  pid=$(shown MainPID)
  sh /srv/site/install-worker.sh "$@" || failed "install-worker.sh"
  expect "a new worker leaves the gateway alone" "$(shown MainPID)" "$pid"
}

# refuses WHAT TEXT [COMMAND...]: install-worker.sh or the command fails with this text, and changes no service.
refuses() {
  local what=$1 text=$2 before said
  shift 2
  [ $# != 0 ] || set -- sh /srv/site/install-worker.sh
  services() { echo "$(shown MainPID) $(shown MainPID $worker) $(cat $etc/tidegate.toml $etc/tidegate.d/* 2>&1 | cksum)"; }
  before=$(services)
  ! said=$("$@" 2>&1) || failed "$what: $* has passed"
  holds "$what" "$said" "$text"
  expect "and nothing is replaced" "$(services)" "$before"
}

status_of() {
  runuser -u nobody -- python3 -c 'import base64, http.client, sys
server = http.client.HTTPConnection("127.0.0.1", 8082)
login = {"Authorization": "Basic " + base64.b64encode(one.encode()).decode() for one in sys.argv[1:]}
server.request("GET", "/api/v4/queues", headers=login)
print(server.getresponse().status)' "$@"
}

# The service must be able to use what root creates for it, and root must learn what it cannot use.
check_files_of_root() {
  tidegate passwd -c -b $etc/users ann secret
  tidegate init database -o $etc/first.conf 2>/dev/null
  tidegate convert $etc/first.conf -o $etc/first.toml 2>/dev/null
  expect "root's new files" "$(stat -c '%a %G' $etc/{users,first.conf,first.toml} | uniq)" "640 tidegate"
  echo "auth.password_file = \"$etc/users\"" >$etc/tidegate.d/users.conf
  systemctl restart tidegate || failed "a start with root's password file"
  tidegate doctor >/tmp/said || failed "doctor: $(cat /tmp/said)"
  chmod 0600 $etc/users
  holds "check judges as the service" "$(tidegate check 2>&1)" "the service cannot read $etc/users"
  ! systemctl restart tidegate 2>/dev/null || failed "a start without its password file"
  ! tidegate doctor >/tmp/said || failed "doctor passes a service that has failed"
  holds "so does doctor" "$(cat /tmp/said)" "the service cannot read $etc/users"
  rm $etc/{users,first.conf,first.toml,tidegate.d/users.conf}
  systemctl restart tidegate
}

# judged VERDICT KEY SETTING...: with these settings of the unit, doctor's verdict on the file of that key.
judged() {
  printf '%s\n' '[Service]' "${@:3}" | install -D /dev/stdin /run/systemd/system/tidegate.service.d/trial.conf
  systemctl daemon-reload
  echo "$2" >$etc/tidegate.d/trial.conf
  local verdict=allowed
  tidegate doctor >/tmp/said || true
  ! grep -q 'not checked: the paths' /tmp/said || failed "doctor could not ask systemd"
  ! grep -q 'its unit' /tmp/said || verdict=forbidden
  expect "$2 is $1 with ${*:3}" $verdict "$1"
}

check_sandbox() {
  install -d -o tidegate /home/ann /srv/rows /tmp/rows
  touch /home/ann/passwd
  judged forbidden 'persistence.path = "/home/ann/store.db"' ReadWritePaths=/home/ann
  judged allowed 'persistence.path = "/home/ann/store.db"' ProtectHome=read-only ReadWritePaths=/home/ann
  judged forbidden 'auth.password_file = "/home/ann/passwd"' ProtectHome=tmpfs
  judged allowed 'auth.password_file = "/home/ann/passwd"' ProtectHome=tmpfs BindReadOnlyPaths=/home/ann
  judged allowed 'listeners.unix.path = "/tmp/mqtt.sock"' PrivateTmp=no
  judged forbidden 'listeners.unix.path = "/tmp/mqtt.sock"' PrivateTmp=yes
  judged forbidden 'persistence.path = "/srv/rows/store.db"' ProtectSystem=strict
  judged allowed 'persistence.path = "/srv/rows/store.db"' ProtectSystem=strict ReadWritePaths=-/srv/rows
  judged allowed 'persistence.path = "store.db"' ProtectSystem=strict
  judged forbidden 'persistence.path = "/etc/tidegate/store.db"' ProtectSystem=full
  rm -r /home/ann /srv/rows /tmp/rows $etc/tidegate.d/trial.conf /run/systemd/system/tidegate.service.d
  systemctl daemon-reload
}

refuse_typo() {
  refuses "a backup that is not there is refused" 'is not there' \
    sh /usr/share/doc/tidegate/examples/site/install.sh /media/stick/typo
}

check_service() {
  expect "the worker has its own user" "$(stat -c %U "/proc/$(shown MainPID $worker)")" $user
  expect "it may use the socket" "$(stat -c '%a %G' /run/tidegate/site.ipc)" "660 $user"
  ! runuser -u $user -- test -r /etc/tidegate/site.key || failed "the worker can read the key"
  expect "neither service has failed" "$(shown NRestarts) $(shown NRestarts $worker)" "0 0"
  expect "check finds the configuration" "$(tidegate check 2>&1 | grep -v '(note)$')" "/etc/tidegate/tidegate.toml: ok"
}

lock_worker_out() {
  systemctl stop $worker
  chmod 0600 /run/tidegate/site.ipc
  systemctl start $worker
  await worker_has_said 'Permission denied'
  sleep 3
  chmod 0660 /run/tidegate/site.ipc
  expect "the worker says once why it cannot connect" "$(worker_said 'Permission denied')" 1
}

check_access() {
  expect "the console needs a password" "$(status_of)" 401
  expect "it is in the configuration" "$(status_of "admin:$(cat $etc/tidegate.d/40-* | sed -n 's/.*password = "\(.*\)".*/\1/p')")" 200
  tidegate ctl status >/dev/null || failed "ctl as root"
  tidegate doctor >/tmp/said || failed "doctor: $(cat /tmp/said)"
  expect "the worker has got no secret" "$(cd $current && ls -d *.key devices passwd hub.* tidegate.toml* 2>/dev/null)" ""
}

add_grafana() { useradd --system grafana; }

check_dashboard() {
  expect "a dashboard reads the rows" "$(runuser -u grafana -- sqlite3 $database 'SELECT count(*) > 0 FROM readings')" 1
  ! runuser -u grafana -- test -w $database -o -r $etc/site.key -o -r /var/lib/tidegate/site.db -o -w /run/tidegate/site.ipc ||
    failed "the dashboard can reach more"
}

# with_line LINE gives the sample's worker this line at its start.
with_line() { fetch_folder && sed -i "/^LIMIT = /a $1" $source; }

install_reader() {
  expect "no outdated copy is found" "$(cd /srv/site && tidegate check 2>&1 | grep -v '(note)$')" "$etc/tidegate.toml: ok"
  with_line "__import__('sqlite3').connect('file:$database?mode=ro', uri=True).execute('SELECT count(*) FROM readings')"
  (cd /srv/site && sh -ex guide.sh) || failed "a first worker that opens the database at its start"
}

try_bad_workers() {
  with_line 'def ('
  refuses "a syntax error is refused" SyntaxError
  with_line 'open("log.txt", "w")'
  refuses "a worker that fails only under the unit's limits is refused" 'Read-only file system'
  runuser -u $user -- sh -c "echo real >/var/lib/$user/state"
  with_line "state = Path('/var/lib/$user/state'); state.write_text('was ' + state.read_text()); sys.exit(state.read_text().upper())"
  refuses "the trial works on a copy of the worker's state" 'WAS REAL'
  expect "which stays as it was" "$(cat /var/lib/$user/state)" real
  fetch_folder
  refuses "a folder with the gateway's keys is refused" 'files of the gateway' \
    sh -c 'cp /srv/site/worker/run /srv/site && sh /srv/site/install-worker.sh site /srv/site'
  with_line "sys.exit(Path('$current/new.txt').read_text() + __import__('os').environ['WORD'])"
  echo -n FROM_ >/srv/site/worker/new.txt
  echo WORD=THE_NEW_FOLDER >/srv/site/worker/new.env
  echo EnvironmentFile=$current/new.env >>/srv/site/worker/service.ini
  refuses "the trial has the new files at their later place" FROM_THE_NEW_FOLDER
  rm /srv/site/worker/new.*
  refuses "a unit that cannot start says why" 'environment files'
  refuses "a second installation of the gateway is refused" 'install-worker.sh' sh /srv/site/install.sh
}

fail_at_start() {
  local cursor
  sed -i.whole '1i import missing' $current/worker.py
  cursor=$(journalctl -n 0 --show-cursor | sed -n 's/^-- cursor: //p')
  systemctl restart $worker
  sleep 90
  expect "a worker that fails at its start is tried five times, then once a minute" "$(worker_said "No module named 'missing'")" 6
  say "each attempt takes $(($(journalctl --after-cursor "$cursor" -u $worker -o export | wc -c) / 6)) bytes of the journal"
  mv $current/worker.py{.whole,}
  timeout 30 systemctl restart $worker || failed "a restart by hand has waited for the pause"
}

# analyse_with LINE [OPTION] installs the sample's worker with this line at the start of analyse().
analyse_with() {
  fetch_folder
  sed -i "/^def analyse/a\\    $1" $source
  install_worker "${@:2}"
}

# A Python package that a new box lacks until the guide's commands install it.
make_wheel() {
  mkdir -p /tmp/wheel/extra-1.dist-info && cd /tmp/wheel && touch extra.py extra-1.dist-info/RECORD
  printf 'Metadata-Version: 2.1\nName: extra\nVersion: 1\n' >extra-1.dist-info/METADATA
  printf 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n' >extra-1.dist-info/WHEEL
  python3 -m zipfile -c /opt/wheels/extra-1-py3-none-any.whl ./* && cd /
}

use_subfolder() {
  make_wheel
  /opt/site/bin/pip install -q extra
  mkdir -p /srv/site/worker/{model,data}
  echo 'limit = int(open("data/limit.txt").read()) + int(open(".env").read())' >/srv/site/worker/model/limits.py
  echo 30 | tee /srv/site/worker/{data/limit.txt,.env} >/dev/null
  analyse_with 'import extra; from model.limits import limit'
}

# The readings below 0 are the deadly ones.
hang_or_die() { analyse_with 'if value < 0: time.sleep(1e6) if value == -1 else __import__("signal").raise_signal(9)'; }
check_dead_letters() { await has_dead_letters "$1" && say "ok: $1 dead letters"; }
has_dead_letters() { is_empty nng:req: && [ "$(queue nng:req: dead_letters)" = "$1" ]; }
still_hangs() { ! is_empty nng:req: || failed "the rows have waited for the worker"; }
fail_always() {
  fetch_folder
  sed -i 's/json.dumps({"value"/jsn.dumps({"value"/' $source
  refuses "a worker that fails on the newest reading is refused" "NameError"
  analyse_with 'raise ValueError(int(value))' --force
}
check_journal() { expect "the mistake is logged once" "$(worker_said '^ValueError') $(shown NRestarts $worker)" "1 0"; }

# set_key KEY OLD NEW
set_key() {
  sed -i "s/$1 = \"$2\"/$1 = \"$3\"/" $etc/tidegate.toml
  tidegate ctl reload >/dev/null || failed "a reload with $1 = $3"
}
stop_worker() { systemctl stop $worker; }
start_worker() { systemctl start $worker; }
check_dropped() { [ "$(queue nng:req: dropped)" -gt 0 ] && say "ok: old jobs are dropped" || failed "no job is dropped"; }

lock_table() { (sqlite3 -cmd '.timeout 10000' $database 'BEGIN IMMEDIATE' '.system touch /run/locked; while [ -e /run/locked ]; do sleep 1; done' &); await test -e /run/locked; }
unlock_table() { rm /run/locked; }

plug_in_disk() { mkdir -p /media/usb; }
# The guide's commands up to the one for the gateway, and then the others.
rebuild_gateway() { fetch_folder && sed '/\/install.sh /q' /srv/site/guide.sh | sh -ex || failed "the rebuild of the gateway"; }
rebuild_worker() { make_wheel && sed '/\/install.sh /d' /srv/site/guide.sh | sh -ex || failed "the rebuild of the worker"; }
# As the changelog says for a backup of the last release.
rebuild_old_worker() {
  make_venv -r $backup/requirements.txt
  sh /usr/share/doc/tidegate/examples/site/install-worker.sh site $backup/worker || failed "the rebuild of the old worker"
}
make_venv() { python3 -m venv /opt/site && /opt/site/bin/pip install -q "$@"; }
lack_package() {
  make_venv pynng
  refuses "a worker that lacks a package is refused" "No module named 'extra'" sh /srv/site/install-worker.sh site $backup/workers/site
}
check_state() { expect "the worker has its state again" "$(stat -c %U /var/lib/$user/state) $(cat /var/lib/$user/state)" "$user real"; }

# As docs/jobs/databases.md would have it.
add_table() {
  printf '[tables.later]\npath = "data/later.db"\n' >>$etc/tidegate.toml
  tidegate ctl reload >/dev/null || failed "a reload with another table"
  await test -e /var/lib/tidegate/later.db
}

restore_table() {
  tidegate backup /media/usb/gateway >/dev/null || failed "tidegate backup"
  refuses "a restore is refused while the gateway runs" "stop it first" tidegate restore /media/usb/gateway --table readings --force
  systemctl stop tidegate
  head -c 100000 /dev/urandom >$database
  tidegate restore /media/usb/gateway --table readings --force || failed "tidegate restore"
  systemctl start tidegate
}

# Without a worker, and from a backup of the gateway alone that restore has put back too early.
back_up_alone() {
  plug_in_disk
  sh /opt/site/current/backup.sh /media/usb/alone >/dev/null || failed "a backup without a worker"
}
rebuild_plainly() {
  tidegate restore /media/usb/alone/gateway --force >/dev/null || failed "tidegate restore on a new box"
  sh /usr/share/doc/tidegate/examples/site/install.sh /media/usb/alone/gateway || failed "a rebuild from tidegate backup"
  expect "the site's table is open" "$(tidegate ctl queue list | grep -c '^table:readings')" 1
}

check_removal() {
  expect "no file of the site is left" "$(find /etc /opt/site /var/lib /run/tidegate -name '*tidegate*' -not -path '/var/lib/systemd/*' 2>/dev/null)" ""
  expect "nor a user or group" "$(grep tidegate /etc/passwd /etc/group)" ""
  expect "nor a process" "$(grep -las 'worker[.]\(py\|mjs\)' /proc/[0-9]*/cmdline)" ""
}

second=tidegate-worker@fahrenheit
others() { echo "$(shown MainPID) $(shown MainPID $worker) $(shown MainPID tidegate-worker@ticker)"; }
# second_with SCRIPT edits the sample's JavaScript worker with sed.
second_with() { fetch_folder && sed -i "$1" /srv/site/fahrenheit/worker.mjs; }
install_second() { sh /srv/site/install-worker.sh fahrenheit /srv/site/fahrenheit; }

# A process that is no worker, in a third language.
add_ticker() {
  mkdir -p /srv/ticker
  echo 'exit 3' >/srv/ticker/run
  refuses "a process that ends is refused" 'has ended' sh /srv/site/install-worker.sh ticker /srv/ticker
  expect "and leaves nothing" "$(ls /opt/site/workers | xargs)" "fahrenheit site"
  echo 'echo started >>"$STATE_DIRECTORY/ticks"; exec sleep infinity' >/srv/ticker/run
  sh /srv/site/install-worker.sh ticker /srv/ticker || failed "a shell script as a process"
  expect "only its real start has written" "$(cat /var/lib/$user/ticks)" started
  refuses "it has no way back yet" 'no previous version' sh /srv/site/install-worker.sh --back ticker
  refuses "a name with a slash is refused" 'a name consists' sh /srv/site/install-worker.sh --remove ../site
}

remove_ticker() {
  sh /srv/site/install-worker.sh --remove ticker || failed "--remove"
  expect "a process is removed" "$(shown ActiveState tidegate-worker@ticker) $(ls /opt/site/workers | xargs)" "inactive fahrenheit site"
}

update_second() {
  local before pid
  before=$(others) pid=$(shown MainPID $second)
  second_with 's/{ celsius,/{ version: 2, celsius,/'
  install_second || failed "an update of the second worker"
  [ "$(shown MainPID $second)" != "$pid" ] || failed "the update has not restarted the worker"
  expect "an update leaves the gateway and the other processes alone" "$(others)" "$before"
  tidegate ctl wait --timeout 1s >/dev/null || failed "an update has degraded the gateway"
}

refuse_second() {
  local pid
  pid=$(shown MainPID $second)
  second_with 's/Number.parseFloat/Nmber.parseFloat/'
  ! install_second 2>/tmp/said || failed "a worker that fails on its job has passed"
  holds "a JavaScript worker that fails on its job is refused" "$(cat /tmp/said)" 'Nmber is not defined'
  expect "and the old one keeps running" "$(shown MainPID $second)" "$pid"
}

# This version passes its trial, which has one job. The script notices only if it crashes within three seconds.
break_second() {
  second_with 's/^await socket.serve.*/let jobs = 0;\n&\n  if (++jobs === 3) process.exit(1);/'
  install_second || true
  grep -q jobs /opt/site/workers/fahrenheit/current/worker.mjs || failed "the broken version is not installed"
}

is_between_restarts() { [ "$(shown SubState $second)" = auto-restart ]; }

go_back() {
  tidegate ctl wait --for 1m --timeout 5s 2>/tmp/said && failed "the update check has passed a broken release"
  holds "the update check names the cause" "$(cat /tmp/said)" 'keep crashing'
  # The way back begins while the broken version waits for its next restart.
  local pause=/run/systemd/system/$second.service.d/pause.conf
  printf '[Service]\nRestartSec=1h\n' | install -D -m 0644 /dev/stdin "$pause"
  systemctl daemon-reload
  sleep 2
  await is_between_restarts
  rm "$pause"
  sh /srv/site/install-worker.sh --back fahrenheit || failed "--back"
  holds "the version before is back" "$(cat /opt/site/workers/fahrenheit/current/worker.mjs)" 'version: 2'
  tidegate ctl wait --timeout 60s || failed "the gateway is not healthy after the way back"
}

stop_second() { systemctl stop $second; }
start_second() { systemctl start $second; }

# The site of the last release, with the desk's certificates and commands.
install_old_site() {
  worker=$user current=/opt/site/current
  dpkg -i /opt/3.0.0.deb >/dev/null || failed "the install of the last release"
  fetch_folder
  cp -r /usr/share/doc/tidegate/examples/site /srv/old
  cp /srv/site/{*.pem,*.key,devices} /srv/old
  sed -i s/localhost/10.0.2.2/ /srv/old/tidegate.toml
  tail -3 /srv/site/tidegate.toml >>/srv/old/tidegate.toml
  make_venv pynng
  sh /srv/old/install.sh || failed "install.sh of the last release"
  sh /srv/old/install-worker.sh || failed "install-worker.sh of the last release"
  printf '[Service]\nEnvironment=PLANT=7\n' | install -D -m 0644 /dev/stdin /etc/systemd/system/$user.service.d/override.conf
  systemctl daemon-reload
}

replace_old_worker() {
  expect "the last release's worker has kept running" "$(shown ActiveState $user) $(shown NRestarts $user)" "active 0"
  worker=$user@site current=/opt/site/workers/site/current
  install_worker
  expect "the new service has taken its place" "$(shown ActiveState $user) $(shown UnitFileState $user)" "inactive disabled"
  holds "with its settings" "$(shown Environment $worker)" PLANT=7
}

# The running gateway has not read this file, so only the upgrade can notice it.
refuse_upgrade() {
  local pid said
  echo 'auth.pwd_file = "passwords"' >$etc/tidegate.d/slip.conf
  pid=$(shown MainPID)
  ! said=$(dpkg -i /opt/t.deb 2>&1) || failed "an upgrade with a file that the new release refuses has passed"
  holds "an upgrade names the line to mend" "$said" slip.conf
  expect "and leaves the gateway running" "$(shown MainPID)" "$pid"
  rm $etc/tidegate.d/slip.conf
}

finish_upgrade() {
  local pid
  pid=$(shown MainPID)
  dpkg --configure tidegate >/dev/null || failed "the rest of the upgrade"
  [ "$(shown MainPID)" != "$pid" ] || failed "the upgrade has not restarted the gateway"
}
