#!/usr/bin/env bash
# What a box does for site.ts and changes.ts. Do not run it anywhere else: it fills the disk and sets the clock.
set -eu
. /opt/common.sh
for steps in /opt/{change,service}-steps.sh; do [ ! -e $steps ] || . $steps; done
database=/var/lib/tidegate-readings/readings.db
export PIP_NO_INDEX=1 PIP_FIND_LINKS=/opt/wheels PIP_DISABLE_PIP_VERSION_CHECK=1
queue() { tidegate ctl --json queue list --search "$1" | grep -o "\"$2\":[^,]*" | cut -d: -f2; }
is_empty() { [ "$(queue "$1" messages)" = 0 ]; }
is_unwell() { tidegate ctl status | grep -q 'degraded.*\(full\|space\)'; }
has_cable() { grep -qF 10.0.2.15 /proc/net/fib_trie; }

fetch_folder() {
  await has_cable
  mkdir -p /srv/site
  tar -xm -C /srv/site </dev/tcp/10.0.2.2/9000
}

# Runs the commands that world.ts has copied from the guide into the desk's folder.
follow_guide() {
  fetch_folder
  (cd /srv/site && sh -ex guide.sh) || failed "the guide's commands"
}

install_package() {
  dpkg -i /opt/t.deb >/dev/null || failed "the install"
  await systemctl --quiet is-active tidegate
}

fill_disk() {
  fallocate -l "$(df -B1 --output=avail / | tail -1)" /opt/filler
  ! cat /dev/zero >>/opt/filler 2>/dev/null
  await is_unwell
  say "ok: the status names the full disk"
}

free_disk() { rm /opt/filler; }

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

print_rows() {
  await is_empty table:readings
  sqlite3 $database "SELECT 'rows ' || group_concat(CAST(value AS INTEGER), ' ') FROM readings GROUP BY rowid / 100"
}

say "$(uname -rm), $(date -I)"
obey
