#!/bin/sh
# Installs or replaces the service tidegate-worker, and leaves the gateway alone: sh install-worker.sh [--force] [FOLDER]
# FOLDER, or else worker/, is copied whole. --force skips the trial. Run it as root. See docs/jobs/whole-site.md.
set -eu

sample=$(dirname "$0")
current=/opt/site/current
next=/opt/site/next
trial=/opt/site/trial
state=/var/lib/tidegate-worker
unit_name=tidegate-worker.service
unit=/etc/systemd/system/$unit_name
trial_unit=/run/systemd/system/tidegate-worker-trial.service

fail() {
  echo "$1" >&2
  exit 1
}

check_folder() {
  if [ ! -f "$1/$unit_name" ]; then
    fail "$1 has no $unit_name; usage: sh install-worker.sh [--force] [FOLDER]"
  fi
  for file in "$1"/tidegate.toml* "$1/site.key"; do
    if [ -e "$file" ]; then
      fail "$1 has files of the gateway; give the worker its own folder"
    fi
  done
}

require_site() {
  if [ "$(id -u)" != 0 ] || [ ! -e /etc/tidegate/tidegate.toml ]; then
    fail "run this as root, after install.sh"
  fi
}

prepare_python() {
  if ! /opt/site/bin/python -c 'import pynng'; then
    fail "run: python3 -m venv /opt/site && /opt/site/bin/pip install 'pynng>=0.9'"
  fi
  # Under a strict umask, only root could run this Python.
  chmod a+rx /opt/site
  chmod -R a+rX /opt/site/bin /opt/site/lib /opt/site/pyvenv.cfg
}

tidy() {
  rm -rf "$next" "$trial" "$trial_unit"
}

# The copy is private until it has its group, since a worker's folder may hold passwords.
copy_to_next() (
  umask 077
  cp -RL -- "$1" "$next"
  cp "$sample/backup.sh" "$next"
  chgrp -R tidegate-worker "$next"
  chmod -R u=rwX,g=rX,o= "$next"
)

# Prints the new unit with the user's edits, changed to run once in the new folder, on a copy of the state.
print_trial_unit() {
  for part in "$next/$unit_name" "$unit.d"/*.conf; do
    if [ -e "$part" ]; then
      # systemd reads these files before it binds the new folder.
      sed "/^EnvironmentFile/s|$current|$next|" "$part"
      echo
    fi
  done
  cat <<UNIT
[Service]
Type=oneshot
Restart=no
WorkingDirectory=$next
ExecStartPre=
RuntimeDirectory=
StateDirectory=
BindPaths=$trial/state:$state $next:$current
Environment=STATE_DIRECTORY=$state
StandardOutput=file:$trial/said
ExecStart=
ExecStart=/opt/site/bin/python $trial/try_worker.py /var/lib/tidegate-readings/readings.db
UNIT
}

show_trial_output() {
  if [ -e "$trial/said" ]; then
    cat "$trial/said" >&2
  else
    journalctl -n 5 -o cat -u tidegate-worker-trial >&2
  fi
}

# The trial has the user and the limits of the real service, which keeps running.
try_next() {
  install -D -m 0644 -t "$trial" "$sample/try_worker.py"
  cp -a "$state" "$trial/state"
  print_trial_unit >"$trial_unit"
  systemctl daemon-reload
  if systemctl start --quiet tidegate-worker-trial; then
    show_trial_output
  else
    show_trial_output
    systemctl reset-failed 'tidegate-worker-trial*'
    fail "the new worker has failed its trial, so it is not installed; --force installs it anyway"
  fi
}

switch_to_next() {
  sync
  if [ -e "$unit" ]; then
    systemctl stop tidegate-worker
  fi
  rm -rf /opt/site/previous
  mkdir -p "$current"
  mv "$current" /opt/site/previous
  mv "$next" "$current"
  install -m 0644 "$current/$unit_name" "$unit"
  # The unit pauses after starts that worker.py has not confirmed in that folder. Without that, each crash would count.
  if ! grep -qs RUNTIME_DIRECTORY "$current/worker.py"; then
    sed -i /^ExecStartPre=/d "$unit"
  fi
}

start_worker() {
  systemctl daemon-reload
  # systemd calls a worker started even if it ends at once, so its state counts a little later.
  systemctl enable --quiet --now tidegate-worker || true
  sync
  sleep 3
  if ! systemctl is-active --quiet tidegate-worker; then
    fail "the worker has ended; this says why: journalctl -u tidegate-worker"
  fi
  echo "The worker is installed. The one before it is in /opt/site/previous."
}

has_trial=true
if [ "${1:-}" = --force ]; then
  has_trial=false
  shift
fi
if [ $# -gt 1 ]; then
  fail "usage: sh install-worker.sh [--force] [FOLDER]"
fi
worker=${1-$sample/worker}

check_folder "$worker"
require_site
prepare_python
trap tidy EXIT
tidy
copy_to_next "$worker"
if $has_trial; then
  try_next
fi
switch_to_next
start_worker
