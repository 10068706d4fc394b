#!/usr/bin/env bash
# What the emulated box does at each boot, which begins with the cable out. run.ts sets PARTS.
# Do not run it anywhere else: it uses up the memory and purges the package.
set -eu
. /opt/common.sh
spawned() { [ "$(shown MainPID)" != 0 ]; }
replaced() { [ "$(shown MainPID)" != "$1" ] && logged GW-READY; }
pinged() { [ "$(shown ActiveState)" = active ] && [ "$(shown WatchdogTimestampMonotonic)" -gt $(($1 + 5000000)) ]; }
looking_up() {
  local helper
  for helper in $(cat "/sys/fs/cgroup$(shown ControlGroup)/cgroup.procs"); do
    grep -qs dns/promises "/proc/$helper/cmdline" && sleep 10 && [ -d "/proc/$helper" ] && return
  done
  return 1
}
receive() { mosquitto_sub -h 127.0.0.1 -c -i away -q 1 -t 'queue/#' -W 120 "$@"; }
conf=/etc/tidegate/tidegate.conf

life_cycle() {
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
}

# Several processes leak at once, so that the gateway is the largest when memory runs out.
leak() {
  local pid n
  pid=$(shown MainPID)
  for n in 1 2 3 4 5 6; do
    choom -n 0 -- perl -e 'sleep 5; for (;;) { push @kept, "x" x 200_000; select undef, undef, undef, 0.05 }' &
  done
  wait 2>/dev/null
  expect "the gateway outlives processes that leak" "$(shown MainPID)" "$pid"
  say "it holds $(awk '/^RssAnon/ { print $2 }' "/proc/$pid/status") kB"
}

upgrade() {
  pid=$(shown MainPID)
  dpkg -i /opt/t.deb >/dev/null
  await replaced "$pid"
  say "ok: an upgrade restarts it"
  expect "500 acknowledged messages outlive power cuts and upgrade" "$(receive -C 500 | cksum)" "$(seq 500 | cksum)"
  systemctl stop tidegate
  expect "a clean stop" "$(shown Result)" success
  echo 'mqtt.max_qos = many' >>$conf
  ! systemctl start tidegate || failed "systemctl does not report a failed start"
  await systemctl --quiet is-failed tidegate
  expect "an invalid configuration is not retried" "$(shown ExecMainStatus) $(shown NRestarts)" "78 0"
  sed -i '$d' $conf
  systemctl start tidegate
  await logged GW-READY
}

stop_syncing() {
  echo 'persistence.sync = off' >>$conf
  systemctl restart tidegate
  sync
}

purge() {
  pid=$(shown MainPID)
  dpkg --purge tidegate >/dev/null
  expect "a purge leaves no process or folder" "$(ls -d "/proc/$pid" /{etc,run,var/lib,var/log}/tidegate 2>/dev/null)" ""
}

# In a subshell, so that leak() does not wait for it.
(perl /opt/worker.pl &)
if [ ! -e $conf ]; then
  say "$(uname -rm), $(awk '/^MemTotal/ { print $2 }' /proc/meminfo) kB"
  timeout 1800 dpkg -i /opt/t.deb >/dev/null || failed "the install"
  [[ $PARTS != *service* ]] || life_cycle
  sed -i '/^listeners/d' $conf
  cat /opt/plant.conf >>$conf
  systemctl restart tidegate || failed "the start with plant.conf"
  [[ $PARTS != *leak* ]] || leak
  sync
  if [[ $PARTS == *service* ]]; then
    receive -E
    seq 500 | mosquitto_pub -h 127.0.0.1 -q 1 -t queue/a -l
  fi
fi

await systemctl --quiet is-active tidegate
! grep -qF 10.0.2.15 /proc/net/fib_trie || failed "the box has its address without a cable"
expect "a worker answers with the cable out" "$(mosquitto_rr -h 127.0.0.1 -t ping -e pong -m here -W 600)" here
obey
