#!/bin/sh
# Installs the gateway of the site in this folder, or rebuilds the one that was saved: sh install.sh [BACKUP]
# It then stores readings, with or without a worker. Run it as root. See docs/guides/whole-site.md.
set -eu
umask 022 && PATH=$PATH:/usr/sbin etc=/etc/tidegate unit=/etc/systemd/system/tidegate.service.d/site.conf
backup=${1:+$(realpath -- "$1")} && saved=$backup && { [ ! -e "$backup/system.tar" ] || saved=$backup/gateway; }
socket='req_url = "ipc:///run/tidegate/site.ipc", ipc_mode = "0660", ipc_group = tidegate-worker'
fail() { echo "$1" >&2; exit 1; }
cd -P "$(dirname "$0")"
[ "$(id -u)" = 0 ] && getent group tidegate >/dev/null || fail "run this as root, where Tidegate is installed as a service"
[ ! -e $etc/tidegate.toml ] || [ -n "$backup" -a ! -e $unit ] ||
  fail "this box has a site: run install-worker.sh, or for 1.2.0 first from-1.2.0/move.py"
[ -z "$backup" ] || [ -e "$saved/backup.json" ] || fail "$1 is not a backup of this version. If it has an install.sh, run that"
if [ -z "$backup" ]; then
  [ ! -e data/site.db ] || fail "data/ is of an earlier run. Delete it, or install from a fresh copy of the sample"
  files=$(tidegate check -c tidegate.toml --files)
  # Copies what the gateway reads, and prints the keys that differ for a service.
  keys=$(echo "$files" | tail -n +2 | while IFS=$(printf '\t') read -r use key path; do
    [ "$use" != configuration ] || path=${path#"$PWD/"}
    case $use:$key:$path in
      socket:*:/tmp/tidegate-site.ipc) echo "${key%.*} { $socket }" ;;
      *:/*) ;;
      log:log.dir*) echo 'log.dir = "/var/log/tidegate"' ;;
      log:* | socket:* | *[:/]../*) fail "give $key an absolute path" ;;
      store:tables.*) echo "$key = \"/var/lib/tidegate-readings/${path#data/}\"" ;;
      store:*) echo "$key = \"/var/lib/tidegate/${path#data/}\"" ;;
      *) [ -e "$path" ] || fail "$path is missing"
        find -L "./$path" -type f -print0 | xargs -0 -I {} install -DCb -m 0640 -g tidegate {} "$etc/{}" ;;
    esac
  done)
  login=$(tidegate check -c tidegate.toml --print 2>/dev/null | python3 -c 'import json, secrets, sys
server = json.load(sys.stdin)["http_server"]
if server and server["auth_type"] == "basic" and not (server["password"] or server["users"]):
    print("http_server { username = admin, password = \"%s\" }" % secrets.token_urlsafe(18))')
fi

# Neither the worker nor a reader of the database is in the group tidegate, which can read the keys.
id tidegate-worker >/dev/null 2>&1 || useradd --system -U -d /var/lib/tidegate-worker -s /usr/sbin/nologin tidegate-worker
groupadd --force --system tidegate-readings
install -d -m 2750 -o tidegate -g tidegate-readings /var/lib/tidegate-readings
install -d -m 0700 -o tidegate -g tidegate $etc/tidegate.d
install -d -m 0750 -o tidegate-worker -g tidegate-worker /var/lib/tidegate-worker
install -D -m 0644 -t /opt/site/current backup.sh
ln -sfT /var/lib/tidegate $etc/data # Relative paths begin in $etc, where the service cannot write.
systemctl stop tidegate
# Commands such as `tidegate doctor` would read this file instead of the site's.
[ ! -e $etc/tidegate.conf ] || mv --backup=numbered $etc/tidegate.conf $etc/tidegate.conf.unused
printf '%s\n' '[Service]' ExecStart= "ExecStart=$(command -v tidegate) start -c $etc/tidegate.toml" WorkingDirectory=$etc \
  SupplementaryGroups=tidegate-worker | install -D -m 0644 /dev/stdin $unit
[ "$saved" = "$backup" ] || tar -xf "$backup/system.tar" -C /
systemctl enable --quiet tidegate
# tidegate.toml comes last, so that an installation that was interrupted can be repeated.
if [ -n "$backup" ]; then sync && tidegate restore --force "$saved"; else
  printf '%s\n' '# From install.sh. These keys replace those of tidegate.toml.' "$keys" "$login" |
    install -m 0640 -g tidegate /dev/stdin $etc/tidegate.d/40-service.conf
  install -m 0640 -g tidegate tidegate.toml $etc/.tidegate.toml
  sync && mv $etc/.tidegate.toml $etc/tidegate.toml
  sync && mv --backup=numbered tidegate.toml tidegate.toml.installed
  find . -name '*.key' ! -path './worker/*' ! -exec test -e "$etc/{}" \; -printf '%p does not belong on this gateway\n' >&2
fi
systemctl daemon-reload && systemctl start tidegate && sleep 3 || exit
! tidegate ctl -c $etc/tidegate.toml --json queue list --search table: | grep -q '"problem": *"' ||
  fail "the readings wait in the gateway, which cannot write to the database; this says why: tidegate ctl status"
echo "The gateway is installed. Check it with: tidegate doctor"
