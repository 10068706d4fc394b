#!/usr/bin/env bash
# Tests the service's life cycle under systemd, on both boots of tryboot.sh's virtual machine.
# Do not run it anywhere else: it resets the machine.
set -eu
say() { echo "tryboot: $*"; }
failed() { say "FAILED: $*"; journalctl -u tidegate -n 20 -o cat --no-pager; exit 1; }
grep -q systemd.unit=steps.service /proc/cmdline || { say "only for the machine of tryboot.sh"; exit 1; }
expect() { if [ "$2" = "$3" ]; then say "ok: $1"; else failed "$1: expected '$3', got '$2'"; fi; }
await() { local end=$((SECONDS + 300)); until "$@"; do ((SECONDS < end)) || failed "timeout: $*"; sleep 1; done; }
shown() { systemctl show --value -p "$1" tidegate; }
logged() { journalctl -b "_PID=$(shown MainPID)" -o cat | grep -q "$1"; }
spawned() { [ "$(shown MainPID)" != 0 ]; }
replaced() { [ "$(shown MainPID)" != "$1" ] && logged GW-READY; }
pinged() { [ "$(shown ActiveState)" = active ] && [ "$(shown WatchdogTimestampMonotonic)" -gt $(($1 + 5000000)) ]; }
looking_up() {
  local helper
  for helper in $(cat /sys/fs/cgroup/system.slice/tidegate.service/cgroup.procs); do
    grep -qs dns/promises "/proc/$helper/cmdline" && sleep 10 && [ -d "/proc/$helper" ] && return
  done
  return 1
}
receive() { mosquitto_sub -h 127.0.0.1 -c -i away -q 1 -t 'queue/#' -W 120 "$@"; }
conf=/etc/tidegate/tidegate.conf

if [ ! -e $conf ]; then
  dpkg -i /opt/t.deb >/dev/null
  await logged GW-READY
  pid=$(shown MainPID)
  expect "the install starts it as its user" "$(stat -c %U "/proc/$pid")" tidegate
  expect "system calls are filtered" "$(awk '/^Seccomp:/ { print $2 }' "/proc/$pid/status")" 2
  tidegate ctl status >/dev/null || failed "ctl as root"
  systemctl reload tidegate
  await logged GW-RELOAD
  expect "a reload keeps the process" "$(shown MainPID)" "$pid"
  # A bridge that is refused looks its host up again and again, which keeps the helper for lookups alive.
  echo '127.0.0.1 uplink.test' >>/etc/hosts
  echo 'bridges.mqtt.up { server = "mqtt-tcp://uplink.test:1", backoff_max = 1s, forwards = [{ local_topic = x }] }' >>$conf
  systemctl reload tidegate
  await logged ECONNREFUSED
  await looking_up
  say "ok: names are resolved by a helper within the sandbox"
  sed -i '$d' $conf
  echo 'broker.profile = small' >>$conf
  sed -i '/^http_server/d' $conf
  kill -9 "$pid"
  await replaced "$pid"
  expect "restarted after a kill" "$(shown NRestarts)" 1
  expect "an updater's check passes without http_server" "$(tidegate ctl wait --timeout 5m)" healthy
  expect "also as the gateway's user" "$(runuser -u tidegate -- tidegate ctl -c $conf wait --timeout 5m)" healthy
  pid=$(shown MainPID)
  touch /run/tidegate/worker.ipc
  watchdog=$(shown WatchdogTimestampMonotonic)
  await pinged "$watchdog"
  say "ok: it shows signs of life"
  kill -STOP "$pid"
  await replaced "$pid"
  expect "restarted after it froze" "$(journalctl -b -u tidegate -o cat | grep -c 'Watchdog timeout')" 1
  systemctl restart tidegate
  mosquitto_pub -h 127.0.0.1 -t ready -n || failed "not ready when systemctl returns"
  systemctl stop tidegate
  systemctl start --no-block tidegate
  await spawned
  kill -HUP "$(shown MainPID)"
  await systemctl --quiet is-active tidegate
  say "ok: runs after a SIGHUP at once (restarts: $(shown NRestarts))"
  expect "restarts keep /run/tidegate" "$(ls /run/tidegate/worker.ipc)" /run/tidegate/worker.ipc
  sync
  receive -E
  seq 500 | mosquitto_pub -h 127.0.0.1 -q 1 -t queue/a -l
  # Resets the machine at once: data that is only in the page cache is lost, as in a power cut.
  echo b >/proc/sysrq-trigger
fi

await logged GW-READY
say "ok: started at boot"
pid=$(shown MainPID)
dpkg -i /opt/t.deb >/dev/null
await replaced "$pid"
say "ok: an upgrade restarts it"
expect "500 acknowledged messages outlive reset and upgrade" "$(receive -C 500 | cksum)" "$(seq 500 | cksum)"
systemctl stop tidegate
expect "a clean stop" "$(shown Result)" success
echo 'mqtt.max_qos = many' >>$conf
! systemctl start tidegate || failed "systemctl does not report a failed start"
await systemctl --quiet is-failed tidegate
expect "an invalid configuration is not retried" "$(shown ExecMainStatus) $(shown NRestarts)" "78 0"
sed -i '$d' $conf
systemctl start tidegate
await logged GW-READY
pid=$(shown MainPID)
dpkg --purge tidegate >/dev/null
expect "a purge leaves no process or folder" "$(ls -d "/proc/$pid" /{etc,run,var/lib,var/log}/tidegate 2>/dev/null)" ""
say "all passed"
