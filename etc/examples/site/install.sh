#!/bin/sh
# Installs the gateway of the site in this folder, or rebuilds the one that was saved: sh install.sh [BACKUP]
# It then stores readings, with or without a worker. Run it as root. See docs/jobs/whole-site.md.
set -eu
umask 022
PATH=$PATH:/usr/sbin

etc=/etc/tidegate
unit=/etc/systemd/system/tidegate.service.d/site.conf
socket='req_url = "ipc:///run/tidegate/site.ipc", ipc_mode = "0660", ipc_group = tidegate-worker'
tab=$(printf '\t')

fail() {
  echo "$1" >&2
  exit 1
}

require_service() {
  if [ "$(id -u)" != 0 ] || ! getent group tidegate >/dev/null; then
    fail "run this as root, where Tidegate is installed as a service"
  fi
}

refuse_second_site() {
  if [ -e "$etc/tidegate.toml" ]; then
    fail "this box has a site; install-worker.sh replaces its worker"
  fi
}

# copy_input PATH copies a file or folder that the gateway reads.
copy_input() {
  if [ ! -e "$1" ]; then
    fail "$1 is missing"
  fi
  find -L "./$1" -type f -print0 | xargs -0 -I {} install -DCb -m 0640 -g tidegate {} "$etc/{}"
}

# place_file USE KEY PATH copies the file, or prints the key that moves it to a folder of the service.
place_file() {
  case $1:$2:$3 in
    socket:*:/tmp/tidegate-site.ipc) echo "${2%.*} { $socket }" ;;
    *:/*) ;;
    log:log.dir*) echo 'log.dir = "/var/log/tidegate"' ;;
    log:* | socket:* | *[:/]../*) fail "give $2 an absolute path" ;;
    store:tables.*) echo "$2 = \"/var/lib/tidegate-readings/${3#data/}\"" ;;
    store:*) echo "$2 = \"/var/lib/tidegate/${3#data/}\"" ;;
    *) copy_input "$3" ;;
  esac
}

# place_files LIST takes the output of `check --files`, whose first line is tidegate.toml itself.
place_files() {
  printf '%s\n' "$1" | tail -n +2 | while IFS=$tab read -r use key path; do
    if [ "$use" = configuration ]; then
      path=${path#"$PWD/"}
    fi
    place_file "$use" "$key" "$path"
  done
}

# Prints a login for a console that has none.
console_login() {
  tidegate check -c tidegate.toml --print 2>/dev/null | python3 -c '
import json, secrets, sys
server = json.load(sys.stdin)["http_server"]
if server and server["auth_type"] == "basic" and not (server["password"] or server["users"]):
    print("http_server { username = admin, password = \"%s\" }" % secrets.token_urlsafe(18))'
}

# Neither the worker nor a reader of the database is in the group tidegate, which can read the keys.
add_users() {
  if ! id tidegate-worker >/dev/null 2>&1; then
    useradd --system -U -d /var/lib/tidegate-worker -s /usr/sbin/nologin tidegate-worker
  fi
  groupadd --force --system tidegate-readings
}

make_folders() {
  install -d -m 2750 -o tidegate -g tidegate-readings /var/lib/tidegate-readings
  install -d -m 0700 -o tidegate -g tidegate "$etc/tidegate.d"
  install -d -m 0750 -o tidegate-worker -g tidegate-worker /var/lib/tidegate-worker
  install -D -m 0644 -t /opt/site/current backup.sh
  # Relative paths begin in $etc, where the service cannot write.
  ln -sfT /var/lib/tidegate "$etc/data"
}

# Stops the package's gateway, and has the service read the site's file from now on.
switch_service() {
  systemctl stop tidegate
  # Commands such as `tidegate doctor` would read this file instead of the site's.
  if [ -e "$etc/tidegate.conf" ]; then
    mv --backup=numbered "$etc/tidegate.conf" "$etc/tidegate.conf.unused"
  fi
  install -D -m 0644 /dev/stdin "$unit" <<UNIT
[Service]
ExecStart=
ExecStart=$(command -v tidegate) start -c $etc/tidegate.toml
WorkingDirectory=$etc
SupplementaryGroups=tidegate-worker
UNIT
  systemctl enable --quiet tidegate
}

# write_configuration KEYS LOGIN. tidegate.toml comes last, so that an installation that was interrupted can be repeated.
write_configuration() {
  printf '%s\n' '# From install.sh. These keys replace those of tidegate.toml.' "$1" "$2" |
    install -m 0640 -g tidegate /dev/stdin "$etc/tidegate.d/40-service.conf"
  install -m 0640 -g tidegate tidegate.toml "$etc/.tidegate.toml"
  sync
  mv "$etc/.tidegate.toml" "$etc/tidegate.toml"
  sync
  mv --backup=numbered tidegate.toml tidegate.toml.installed
}

name_stray_keys() {
  find . -name '*.key' ! -path './worker/*' ! -exec test -e "$etc/{}" \; -printf '%p does not belong on this gateway\n' >&2
}

start_gateway() {
  systemctl daemon-reload
  systemctl start tidegate
  sleep 3
  if tidegate ctl -c "$etc/tidegate.toml" --json queue list --search table: | grep -q '"problem": *"'; then
    fail "the readings wait in the gateway, which cannot write to the database; this says why: tidegate ctl status"
  fi
  echo "The gateway is installed. Check it with: tidegate doctor"
}

install_site() {
  refuse_second_site
  cd -P "$(dirname "$0")"
  if [ -e data/site.db ]; then
    fail "data/ is of an earlier run. Delete it, or install from a fresh copy of the sample"
  fi
  files=$(tidegate check -c tidegate.toml --files)
  keys=$(place_files "$files")
  login=$(console_login)

  add_users
  make_folders
  switch_service
  write_configuration "$keys" "$login"
  name_stray_keys
  start_gateway
}

# rebuild_site FOLDER takes a backup of backup.sh, or one of `tidegate backup`.
rebuild_site() {
  # A plain `tidegate restore` may have brought tidegate.toml already, but not the unit.
  if [ -e "$unit" ]; then
    refuse_second_site
  fi
  if [ ! -d "$1" ]; then
    fail "the backup $1 is not there"
  fi
  backup=$(realpath -- "$1")
  saved=$backup
  if [ -e "$backup/system.tar" ]; then
    saved=$backup/gateway
    tar -tf "$backup/system.tar" >/dev/null
  fi
  if [ ! -e "$saved/backup.json" ]; then
    fail "$1 is not a backup. If it has an install.sh, run that"
  fi

  cd -P "$(dirname "$0")"
  add_users
  make_folders
  # A damaged backup is found while the gateway still runs.
  tidegate restore --dry-run --force "$saved" >/dev/null
  switch_service
  if [ -e "$backup/system.tar" ]; then
    tar -xf "$backup/system.tar" -C /
  fi
  sync
  tidegate restore --force "$saved"
  start_gateway
}

require_service
case $# in
  0) install_site ;;
  1) rebuild_site "$1" ;;
  *) fail "usage: sh install.sh [BACKUP]" ;;
esac
