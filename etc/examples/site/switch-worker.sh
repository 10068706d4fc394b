#!/bin/sh
# For install-worker.sh: makes the folder `incoming` the current version of a process: sh switch-worker.sh NAME
# It runs as a unit that removes itself at the end. After a power cut it starts again, so each step can be repeated.
set -eu
umask 022

name=$1
units=/etc/systemd/system
workers=/opt/site/workers
state=/var/lib/tidegate-worker
home=$workers/$name
service=tidegate-worker@$name
template=tidegate-worker@.service

# shown PROPERTY FOLDER_OF_A_PROCESS
shown() {
  systemctl show --value -p "$1" "tidegate-worker@${2##*/}"
}

stop_service() {
  systemctl stop "$service" || [ "$(shown MainPID "$home")" = 0 ]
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

# Under the unit of release 4.0, the state belongs to the user of whichever process has started last.
note_old_unit() {
  if grep -qsx StateDirectory=tidegate-worker "$units/$template"; then
    touch "$home/switch/had-old-unit"
  fi
}

# Only lasts once systemd has read the new unit. A state that belongs to the user of all processes stays as it is.
share_contested_state() {
  if [ -e "$home/switch/had-old-unit" ]; then
    for folder in "$workers"/*; do
      user=$(shown User "$folder")
      if [ "${user:-root}" != "$(stat -c %U "$state")" ]; then
        chmod -R g+rwX "$state"
        chown -R tidegate-worker: "$state"
        return
      fi
    done
  fi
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

# state_paths FOLDER_OF_A_PROCESS prints its STATE_DIRECTORY as if the shared state were a StateDirectory too. The order
# depends on the version of systemd, and a process may empty the list, so systemd reads it from a unit that never runs.
state_paths() {
  probe=tidegate-worker-states@${1##*/}.service
  {
    printf '[Service]\nStateDirectory=tidegate-worker\n'
    systemctl cat "tidegate-worker@${1##*/}"
  } >"/run/systemd/system/$probe"
  systemctl daemon-reload
  systemctl show --value -p StateDirectory "$probe" | sed -E 's#[^ ]+#/var/lib/&#g; y/ /:/'
  rm "/run/systemd/system/$probe"
}

# The template's STATE_DIRECTORY would replace the one that systemd sets for a process with its own StateDirectory.
name_own_states() {
  for folder in "$workers"/*; do
    file=$units/tidegate-worker@${folder##*/}.service.d/00-default.conf
    if [ -n "$(shown StateDirectory "$folder")" ]; then
      paths=$(state_paths "$folder")
      printf '[Service]\nEnvironment=STATE_DIRECTORY=%s\n' "$paths" | install -D -m 0644 /dev/stdin "$file"
    else
      rm -f "$file"
    fi
  done
}

# Also after a failure, such as a full disk. The start waits for the end of this unit.
trap 'systemctl start --no-block "$service"' EXIT
if [ -e "$home/incoming" ]; then
  stop_service
  exchange_folders
fi
note_old_unit
install_template
install_settings
systemctl daemon-reload
share_contested_state
name_own_states
systemctl enable --quiet --no-reload "$service"
sync
rm -f "$units/tidegate-switch-worker@$name.service" "$units/multi-user.target.wants/tidegate-switch-worker@$name.service"
sync
rm -r "$home/switch"
systemctl daemon-reload
