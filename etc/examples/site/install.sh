#!/bin/sh
# Installs the site in this folder as two services, tidegate and tidegate-worker. Run it as root, where Tidegate is
# installed as a service. Running it again replaces the worker and its modules, and keeps the files in /etc/tidegate.
# See docs/guides/whole-site.md.
set -eu
cd "$(dirname "$0")"
PATH=$PATH:/usr/sbin
etc=/etc/tidegate
units=/etc/systemd/system
fail() { echo "$1" >&2; exit 1; }

# The services would start without the messages and readings of a site that has run in this folder.
if [ ! -e $etc/tidegate.toml ]; then
  [ ! -e data/site.db ] ||
    fail "data/ is of an earlier run. Delete it, or stop that gateway and move its files to /var/lib/tidegate, owned by tidegate"
  [ ! -e readings.db ] ||
    fail "readings.db is of an earlier run. Delete it, or stop that worker and move readings.db* to /var/lib/tidegate-worker"
fi
[ "$(id -u)" = 0 ] || fail "run this as root"
getent group tidegate >/dev/null || fail "install Tidegate as a service first: docs/start/service.md"
/opt/site/bin/python -c 'import pynng' || fail "the worker needs: python3 -m venv /opt/site && /opt/site/bin/pip install pynng"
tidegate check -c tidegate.toml
# The certificates, keys, passwords and rights that the configuration names with a relative path.
files=$(grep -v '^ *#' tidegate.toml | grep -o 'file *= *"[^/"][^"]*"' | cut -d'"' -f2 | sort -u)
for file in $files; do [ -f "$file" ] || [ -f "$etc/$file" ] || fail "$file is missing"; done

# The worker is not in the group tidegate, so it cannot read the keys. Instead, the gateway joins the worker's group.
getent passwd tidegate-worker >/dev/null ||
  useradd --system --user-group --home-dir /var/lib/tidegate-worker --shell /usr/sbin/nologin tidegate-worker

# add SOURCE NAME installs /etc/tidegate/NAME, unless that exists.
add() {
  if [ ! -e "$etc/$2" ]; then install -D -m 0640 -g tidegate "$1" "$etc/$2"
  elif [ -f "$1" ] && ! cmp -s "$1" "$etc/$2"; then echo "kept $etc/$2, which differs: the service does not use ./$2" >&2; fi
}
for file in $files; do add "$file" "$file"; done
# Paths become absolute, and the socket moves to a folder in which no other user can take its place.
config=$(mktemp)
trap 'rm -f "$config"' EXIT
sed -E -e "s|(file *= *\")([^/\"])|\1$etc/\2|g" -e 's|^path = "data/|path = "/var/lib/tidegate/|' \
  -e 's|"ipc:///tmp/tidegate-site.ipc"|"ipc:///run/tidegate/site.ipc"\nipc_mode = "0660"\nipc_group = "tidegate-worker"|' \
  tidegate.toml >"$config"
add "$config" tidegate.toml
# Otherwise commands such as `tidegate doctor` would read that file.
[ ! -e $etc/tidegate.conf ] || mv -v --backup=numbered $etc/tidegate.conf $etc/tidegate.conf.unused

install -d $units/tidegate.service.d
cat >$units/tidegate.service.d/site.conf <<UNIT
[Service]
ExecStart=
ExecStart=$(command -v tidegate) start -c $etc/tidegate.toml
SupplementaryGroups=tidegate-worker
UNIT
install -m 0644 ./*.py /opt/site
# Under a strict umask, only root could run this Python.
chmod -R a+rX /opt/site
install -m 0644 tidegate-worker.service $units
systemctl daemon-reload
systemctl enable tidegate tidegate-worker
# A power cut right after the installation must not leave empty files.
sync
systemctl restart tidegate tidegate-worker
find . -name '*.key' | while read -r key; do
  echo "$files" | grep -qxF "${key#./}" || echo "$key does not belong on this gateway: move it to a safe place" >&2
done
# systemd calls a worker started even if it ends at once.
sleep 3
systemctl is-active -q tidegate-worker || fail "the worker has ended; this says why: journalctl -u tidegate-worker"
echo "Installed. Check it with: tidegate doctor -c $etc/tidegate.toml"
