#!/bin/sh
# For install-worker.sh: makes the folder `incoming` the current version of a process: sh switch-worker.sh NAME
# It runs as a unit that removes itself at the end. After a power cut it starts again, so each step can be repeated.
set -eu
umask 022

name=$1
units=/etc/systemd/system
home=/opt/site/workers/$name
service=tidegate-worker@$name
template=tidegate-worker@.service

stop_service() {
  systemctl stop "$service" || [ "$(systemctl show --value -p MainPID "$service")" = 0 ]
  # A process that is stopped between two restarts keeps their count, which would look like a new crash.
  systemctl reset-failed "$service" 2>/dev/null || true
  if [ "$name" = site ] && [ -e "$units/tidegate-worker.service" ]; then
    systemctl disable --quiet --now tidegate-worker
  fi
}

exchange_folders() {
  if [ -e "$home/current/run" ]; then
    rm -rf "$home/previous"
    mv "$home/current" "$home/previous"
  fi
  mv -T "$home/incoming" "$home/current"
}

# With a copy in /etc, the processes outlast a removal of the package.
install_template() {
  install -m 0644 "$home/switch/$template" "$units/$template.new"
  sync
  mv "$units/$template.new" "$units/$template"
}

install_settings() {
  file=$units/$service.service.d/00-folder.conf
  rm -f "$file"
  if [ -e "$home/current/service.ini" ]; then
    echo '[Service]' | cat - "$home/current/service.ini" | install -D -m 0644 /dev/stdin "$file"
  fi
}

# Also after a failure, such as a full disk. The start waits for the end of this unit.
trap 'systemctl start --no-block "$service"' EXIT
if [ -e "$home/incoming" ]; then
  stop_service
  exchange_folders
fi
install_template
install_settings
systemctl daemon-reload
systemctl enable --quiet --no-reload "$service"
sync
rm -f "$units/tidegate-switch-worker@$name.service" "$units/multi-user.target.wants/tidegate-switch-worker@$name.service"
sync
rm -r "$home/switch"
systemctl daemon-reload
