#!/usr/bin/env bash
# Tests a package, from install to purge. Called by trydeb.sh, inside its namespaces: trydeb-steps.sh DEB SEED ROOT
# SEED is the output of debootstrap, ROOT the copy to work in. systemd does not run there: its tools read the unit, and
# the gateway is started with the unit's command and user.
set -eu
deb=$1 seed=$2 root=$3
arch=$(dpkg-deb -f "$deb" Architecture)
cd "$(dirname "$0")/../.."
say() { echo "trydeb: $*"; }
failed() { say "FAILED: $*"; exit 1; }
expect() { if [ "$2" = "$3" ]; then say "ok: $1"; else failed "$1: expected '$3', got '$2'"; fi; }
# Repeats a command until it succeeds, for at most three minutes: emulation is slow.
await() { local end=$((SECONDS + 180)); until "$@"; do ((SECONDS < end)) || failed "timeout: $*"; sleep 0.2; done; }
in_root() { chroot "$root" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root "$@"; }
as_user=(chroot --userspec=tidegate:tidegate "$root" /usr/bin/env -i -C /var/lib/tidegate PATH=/usr/bin:/bin)
tidegate() { timeout 180 "${as_user[@]}" tidegate "$@" 2>&1; }
package() { in_root dpkg "$@" >"$root/tmp/dpkg.log" 2>&1 || { cat "$root/tmp/dpkg.log"; failed "dpkg $*"; }; }
files() { (cd "$root" && find . -xdev | sort); }
enabled() { systemctl --root="$root" is-enabled tidegate || true; }
stored() { tidegate sub -t keep/a -C 1; }
status() { curl --noproxy '*' -s -o /dev/null -w '%{http_code}' "http://127.0.0.1:8081$1"; }
ready() {
  kill -0 "$gateway" 2>/dev/null || { cat "$root/tmp/log"; failed "the gateway did not start"; }
  grep -q GW-READY "$root/tmp/log"
}
start() {
  in_root install -d -o tidegate -g tidegate /run/tidegate
  : >"$root/tmp/log"
  "${as_user[@]}" "$@" >"$root/tmp/log" 2>&1 &
  gateway=$!
  await ready
}
stop() { kill "$gateway"; wait "$gateway" || failed "exit code $? after SIGTERM"; }

ip link set lo up
chroot "$seed" true || failed "programs for $arch do not run here: install qemu-user-static"
mkdir -p "$root/dev"
tar -C "$seed" --exclude=./dev -c . | tar -C "$root" --numeric-owner -x
mount --bind "$seed/dev" "$root/dev"
mount -t proc none "$root/proc"
before=$(files)

# Install.
cp "$deb" "$root/tmp/t.deb"
package -i /tmp/t.deb
say "installed: $(tidegate --version), $(du -sm "$root/usr/lib/tidegate" | cut -f1) MB"
expect "the service is enabled" "$(enabled)" enabled
expect "systemd accepts the unit" "$(systemd-analyze verify --root="$root" --recursive-errors=no tidegate.service 2>&1)" ""
for file in man/man1/tidegate.1.gz man/man5/tidegate.conf.5.gz bash-completion/completions/tidegate; do
  [ -s "$root/usr/share/$file" ] || failed "$file is missing"
done
unit() { sed -n "s/^$1=//p" "$root/usr/lib/systemd/system/tidegate.service"; }
read -ra service <<<"$(unit ExecStart)"

# Run.
start "${service[@]}"
expect "runs as its user" "$(stat -c %u /proc/$gateway)" "$(in_root id -u tidegate)"
expect "publishing prints nothing" "$(tidegate pub -q 1 -r -t keep/a -m stored)" ""
expect "a message over MQTT" "$(stored)" stored
# Pub/sub does not queue for a subscriber that has not joined yet, so senders repeat until it has a message.
send() { "$@" || failed "$*"; ! kill -0 "$receiver" 2>/dev/null; }
tidegate nng sub --dial ipc:///run/tidegate/out.ipc --topic sensors --raw --count 1 >"$root/tmp/got" &
receiver=$!
await send tidegate pub -q 1 -t sensor/a -m 21.5
expect "a message to NNG over ipc" "$(cat "$root/tmp/got")" sensors:21.5
tidegate sub -t 'result/#' -v -C 1 >"$root/tmp/got" &
receiver=$!
await send nngcat --pub0 --dial "ipc://$root/run/tidegate/in.ipc" --delay 1 --data result/average:21.4
expect "a message from NNG over ipc" "$(cat "$root/tmp/got")" "result/average 21.4"
# A process on tidegate/nng, set up as in docs/features/typescript.md. It has no annotations, so Node.js 20 runs it too.
in_root sh -c 'mkdir -p /tmp/app/node_modules && ln -s /usr/lib/tidegate /tmp/app/node_modules/tidegate'
sed 's|/tmp/tidegate-|/run/tidegate/|' etc/examples/alarm.mts >"$root/tmp/app/alarm.mjs"
"${as_user[@]}" PATH=/usr/lib/tidegate/bin:/usr/bin node /tmp/app/alarm.mjs &
process=$!
tidegate sub -t result/alarm -C 1 >"$root/tmp/got" &
receiver=$!
await send tidegate pub -q 1 -t sensor/a -m 35
kill $process
rm -r "$root/tmp/app"
expect "a process on tidegate/nng" "$(cat "$root/tmp/got")" 35
[ -s "$root/usr/lib/tidegate/dist/types/tools/library/nng/nng.d.ts" ] || failed "the types are missing"
expect "console and documentation" "$(status /) $(status /docs/)" "200 200"
"${as_user[@]}" MAINPID=$gateway sh -c "$(unit ExecReload)" || failed "the unit's reload command"
await grep -q '"GW-RELOAD' "$root/tmp/log"
expect "the log is JSON without errors" "$(grep -vE '^\{"level":"(info|warn)"' "$root/tmp/log" || true)" ""
kill -9 $gateway
wait $gateway 2>/dev/null || true
start "${service[@]}"
expect "data after a kill" "$(stored)" stored

# Root saves the running gateway, and restores it after the loss of all its files.
rights() { (cd "$root" && stat -c '%n %u %g %a' etc/tidegate/tidegate.conf var/lib/tidegate var/lib/tidegate/tidegate.db); }
had=$(rights)
in_root tidegate backup /tmp/backup >/dev/null || failed "tidegate backup"
stop
rm -r "$root/etc/tidegate/tidegate.conf" "$root/var/lib/tidegate"
in_root tidegate restore /tmp/backup >/dev/null || failed "tidegate restore"
expect "owners and modes after a restore" "$(rights)" "$had"
start "${service[@]}"
expect "data after a restore" "$(stored)" stored
stop

npx tsx scripts/release/probes.ts "$root" /tmp "${as_user[@]}" tidegate || failed "a table, or a feature with an optional package"

# Upgrade, remove, reinstall.
echo '# edited' >>"$root/etc/tidegate/tidegate.conf"
package -i /tmp/t.deb
expect "an upgrade keeps the configuration" "$(tail -1 "$root/etc/tidegate/tidegate.conf")" '# edited'
package --remove tidegate
package -i /tmp/t.deb
expect "enabled after remove and install" "$(enabled)" enabled
systemctl --root="$root" --quiet disable tidegate
package -i /tmp/t.deb
expect "an upgrade leaves a disabled service disabled" "$(enabled)" disabled
systemctl --root="$root" --quiet enable tidegate
# Both variants share user, data and service: purging the one that was replaced must not touch them.
cp "$(dirname "$deb")/tidegate-slim_$(dpkg-deb -f "$deb" Version)_all.deb" "$root/tmp/slim.deb"
package --force-depends -i /tmp/slim.deb
package -i /tmp/t.deb
package --purge tidegate-slim
expect "enabled after purging the replaced variant" "$(enabled)" enabled
start "${service[@]}"
expect "data after all of that" "$(stored)" stored
stop

# README's tour, with its configuration and the packaged command.
cp etc/tidegate.conf "$root/tmp/tour.conf"
start tidegate start -c /tmp/tour.conf
TOUR_START_MS=120000 npx tsx test/docs/tour.ts README.md "$root/var/lib/tidegate" "${as_user[*]} tidegate" ||
  failed "README's tour"
stop

# Purge.
package --purge tidegate
of_debian='^\./(var/(lib/dpkg|log/dpkg|cache)|etc/(passwd|group|g?shadow|sub[ug]id)-|etc/\.pwd\.lock|tmp)'
expect "nothing left after the purge" "$(comm -13 <(echo "$before") <(files) | grep -vE "$of_debian" || true)" ""
expect "the users and groups are gone" "$(grep tidegate "$root"/etc/{passwd,group} || true)" ""
say "$arch: all passed"
