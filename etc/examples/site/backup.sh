#!/bin/sh
# Adds the workers and the units to `tidegate backup`, so that install.sh and install-worker.sh can rebuild the site on a
# new box: sh backup.sh NEW_FOLDER. The folder holds keys and passwords. See docs/jobs/whole-site.md.
set -eu
umask 077

fail() {
  echo "$1" >&2
  exit 1
}

save_workers() {
  mkdir "$work/workers"
  for home in /opt/site/workers/*; do
    if [ -e "$home/current/run" ]; then
      cp -R "$home/current" "$work/workers/${home##*/}"
    fi
  done
  # The single tidegate-worker.service runs from here, until the worker `site` takes its place.
  if [ -e /opt/site/current/worker.py ] && [ ! -e "$work/workers/site" ]; then
    cp -R /opt/site/current "$work/workers/site"
  fi
  if ! /opt/site/bin/pip freeze >"$work/requirements.txt"; then
    echo "not in the backup: the list of Python packages" >&2
  fi
}

save_system() {
  status=0
  tar -cf "$work/system.tar" --exclude=etc/tidegate/tidegate.toml \
    etc/tidegate etc/systemd/system/tidegate*.service.d var/lib/tidegate-worker || status=$?
  # Status 1 says that a worker has written a file meanwhile.
  if [ "$status" -gt 1 ]; then
    exit "$status"
  fi
}

if [ $# != 1 ] || [ "$(id -u)" != 0 ]; then
  fail "usage, as root: sh backup.sh NEW_FOLDER"
fi
if [ -e "$1" ]; then
  fail "$1 exists already; name a new folder"
fi

target=$(realpath -m -- "$1")
work=$(mktemp -d "$target.incomplete-XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP
cd /

tidegate backup -c /etc/tidegate/tidegate.toml "$work/gateway"
save_workers
save_system
sync
mv -T "$work" "$target"
sync
echo "The site is saved in $target."
