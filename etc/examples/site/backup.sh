#!/bin/sh
# Adds the worker and the units to `tidegate backup`, so that install.sh and install-worker.sh can rebuild the site on a
# new box: sh backup.sh NEW_FOLDER. The folder holds keys and passwords. See docs/guides/whole-site.md.
set -eu
umask 077
[ $# = 1 ] && [ "$(id -u)" = 0 ] && [ ! -e "$1" ] || { echo "usage, as root: sh backup.sh NEW_FOLDER" >&2; exit 1; }
target=$(realpath -m -- "$1") && work=$(mktemp -d "$target.incomplete-XXXXXX")
trap 'rm -rf "$work"' EXIT && trap 'exit 1' INT TERM HUP && cd /
tidegate backup -c /etc/tidegate/tidegate.toml "$work/gateway"
cp -R /opt/site/current "$work/worker"
/opt/site/bin/pip freeze >"$work/requirements.txt" || echo "not in the backup: the list of Python packages" >&2
# Status 1 says that the worker has written a file meanwhile.
tar -cf "$work/system.tar" --exclude=etc/tidegate/tidegate.toml etc/tidegate etc/systemd/system/tidegate*.service.d \
  var/lib/tidegate-worker || [ $? = 1 ]
sync && mv -T "$work" "$target"
sync && echo "The site is saved in $target."
