#!/bin/sh
# Installs or replaces the service tidegate-worker, and leaves the gateway alone: sh install-worker.sh [--force] [FOLDER]
# FOLDER, or else worker/, is copied whole. --force skips the trial. Run it as root. See docs/guides/whole-site.md.
set -eu
next=/opt/site/next trial=/opt/site/trial state=/var/lib/tidegate-worker unit=/etc/systemd/system/tidegate-worker.service
fail() { echo "$1" >&2; exit 1; }
[ "${1:-}" = --force ] && force=true && shift || force=false
sample=$(dirname "$0") && worker=${1:-$sample/worker}
[ $# -le 1 ] && [ -f "$worker/${unit##*/}" ] || fail "usage: sh install-worker.sh [--force] [FOLDER with ${unit##*/}]"
! ls "$worker" | grep -qE '^(tidegate\.toml|site\.key$)' || fail "$worker has files of the gateway; give the worker its own folder"
[ "$(id -u)" = 0 ] && [ -e /etc/tidegate/tidegate.toml ] || fail "run this as root, after install.sh"
! tidegate check -c /etc/tidegate/tidegate.toml --files 2>&1 | grep -q '^socket.bridges.nng.req.database\.' ||
  fail "the worker of 1.2.0 still stores the readings: run from-1.2.0/move.py first"
/opt/site/bin/python -c 'import pynng' || fail "run: python3 -m venv /opt/site && /opt/site/bin/pip install 'pynng>=0.9'"
# Under a strict umask, only root could run this Python.
chmod a+rx /opt/site && chmod -R a+rX /opt/site/bin /opt/site/lib /opt/site/pyvenv.cfg
tidy() { rm -rf $next $trial /run/systemd/system/tidegate-worker-trial.service; }
trap tidy EXIT && tidy
(umask 077 && cp -RL -- "$worker" $next && cp "$sample/backup.sh" $next && chgrp -R tidegate-worker $next)
chmod -R u=rwX,g=rX,o= $next

# The trial has the user and the limits of the real service, which keeps running, and a copy of its state.
if ! $force; then
  install -D -m 0644 -t $trial "$sample/try_worker.py" && cp -a $state $trial/state
  { awk 1 $next/${unit##*/} && for part in $unit.d/*.conf; do [ ! -e "$part" ] || awk 1 "$part"; done
    printf '%s\n' '[Service]' Type=oneshot Restart=no WorkingDirectory=$next ExecStartPre= RuntimeDirectory= StateDirectory= \
      "BindPaths=$trial/state:$state $next:/opt/site/current" Environment=STATE_DIRECTORY=$state StandardOutput=file:$trial/said ExecStart= \
      "ExecStart=/opt/site/bin/python $trial/try_worker.py /var/lib/tidegate-readings/readings.db"
  } | sed "/^EnvironmentFile/s|/opt/site/current|$next|" >/run/systemd/system/tidegate-worker-trial.service
  systemctl daemon-reload && systemctl start --quiet tidegate-worker-trial && has_passed=true || has_passed=false
  cat $trial/said >&2 2>/dev/null || journalctl -n 5 -o cat -u tidegate-worker-trial >&2; systemctl reset-failed 'tidegate-worker-trial*'
  $has_passed || fail "the new worker has failed its trial, so it is not installed; --force installs it anyway"
fi

sync && { [ ! -e $unit ] || systemctl stop tidegate-worker; }
rm -rf /opt/site/previous && mkdir -p /opt/site/current && mv /opt/site/current /opt/site/previous
mv $next /opt/site/current
install -m 0644 /opt/site/current/${unit##*/} $unit
# A worker.py of 1.3.0 does not say that it has started, so each crash would count as a failed start.
grep -q RUNTIME_DIRECTORY /opt/site/current/worker.py || sed -i /^ExecStartPre=/d $unit
# systemd calls a worker started even if it ends at once.
systemctl daemon-reload && systemctl enable --quiet --now tidegate-worker && sync && sleep 3 &&
  systemctl is-active -q tidegate-worker || fail "the worker has ended; this says why: journalctl -u tidegate-worker"
echo "The worker is installed. The one before it is in /opt/site/previous."
