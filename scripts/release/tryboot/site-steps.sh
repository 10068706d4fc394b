#!/usr/bin/env bash
# What the emulated box does for site.ts. Do not run it anywhere else: it fills the disk and sets the clock.
set -eu
. /opt/common.sh
worker=tidegate-worker
export PIP_NO_INDEX=1 PIP_FIND_LINKS=/opt/wheels PIP_DISABLE_PIP_VERSION_CHECK=1
worker_said() { journalctl -b -u $worker -o cat | grep -c "$1" || true; }
worker_has_said() { [ "$(worker_said "$1")" -gt 0 ]; }
worker_restarted() { [ "$(shown NRestarts $worker)" -ge 2 ]; }
has_cable() { grep -qF 10.0.2.15 /proc/net/fib_trie; }

# Fetches the folder from the desk, and runs the commands that site.ts has copied there from the guide.
follow_guide() {
  await has_cable
  mkdir -p /srv/site
  tar -xm -C /srv/site </dev/tcp/10.0.2.2/9000
  (cd /srv/site && sh -ex guide.sh) || failed "the guide's commands"
}

install_package() {
  dpkg -i /opt/t.deb >/dev/null || failed "the install"
  await systemctl --quiet is-active tidegate
}

check_service() {
  expect "the worker has its own user" "$(stat -c %U "/proc/$(shown MainPID $worker)")" $worker
  expect "it may use the socket" "$(stat -c '%a %G' /run/tidegate/site.ipc)" "660 $worker"
  ! runuser -u $worker -- test -r /etc/tidegate/site.key || failed "the worker can read the key"
  expect "neither service has failed" "$(shown NRestarts) $(shown NRestarts $worker)" "0 0"
  expect "check finds the configuration" "$(tidegate check 2>&1)" "/etc/tidegate/tidegate.toml: ok"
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

stop_worker() { systemctl stop $worker; }

fill_disk() {
  fallocate -l "$(df -B1 --output=avail / | tail -1)" /opt/filler
  ! cat /dev/zero >>/opt/filler 2>/dev/null
  systemctl start $worker
  await worker_restarted
  say "ok: the worker fails on a full disk, and is started again"
}

free_disk() { rm /opt/filler; }

# The three mistakes hit the readings -1, -2 and -3.
spoil_analysis() {
  sed -i '/^def analyse/a\    if value < 0: return 1 / 0 if value == -3 else {-1: None, -2: "text"}[value]' /srv/site/worker.py
  sh /srv/site/install.sh || failed "a second install.sh"
}

check_analysis() {
  await worker_has_said ZeroDivisionError
  expect "three mistakes are logged, without a restart" "$(worker_said '^no result') $(shown NRestarts $worker)" "3 0"
}

set_clock() { date -s "@$1"; }

check_warnings() {
  expect "doctor warns of both certificates" "$(tidegate doctor | grep -c 'expires in')" 2
  # The gateway looks by itself only every six hours.
  systemctl reload tidegate
  await logged TLS-EXPIRES
  say "ok: so does the log"
  pid=$(shown MainPID)
}

check_renewal() { expect "the renewal needed no restart" "$(shown MainPID)" "$pid"; }

# From a copy of the one file, as somebody would take it home.
print_rows() {
  systemctl stop $worker
  cp /var/lib/$worker/readings.db /opt/copy.db
  sqlite3 /opt/copy.db "SELECT 'rows ' || group_concat(CAST(value AS INTEGER), ' ') FROM readings GROUP BY rowid / 100"
}

say "$(uname -rm), $(date -I)"
obey
