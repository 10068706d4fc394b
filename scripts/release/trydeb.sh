#!/usr/bin/env bash
# Tests a package in a fresh Debian 12, or 13 if it needs Debian's Node.js: scripts/release/trydeb.sh FILE.deb
# Runs lintian, prepares the system with debootstrap (kept in TRYDEB_DIR for the next run) and calls trydeb-steps.sh in
# its own user, mount, process and network namespaces. So the standard ports are free, and no process, mount or qemu
# registration outlives the test. Needs root, debootstrap, lintian, systemd, nngcat, redis-server, and for ARM
# qemu-user-static.
set -euo pipefail
deb=$(realpath "$1")
arch=$(dpkg-deb -f "$deb" Architecture)
base=${TRYDEB_DIR:-/var/tmp/tidegate-trydeb}
suite=bookworm
include=()
[ "$arch" != armhf ] || include=(--include=libatomic1)
if [[ $(dpkg-deb -f "$deb" Depends) == *nodejs* ]]; then suite=trixie include=(--include=nodejs); fi
seed=$base/$suite-$arch
root=$base/root-$arch-$$
failed() { echo "trydeb: FAILED: $*"; exit 1; }

for program in debootstrap lintian systemd-analyze nngcat curl ip ss redis-server; do
  command -v $program >/dev/null || failed "$program is not installed"
done
lintian --allow-root --fail-on error,warning "$deb" || failed lintian

mkdir -p "$base"
if [ ! -e "$seed.fetched" ]; then
  rm -rf "$seed"
  echo "trydeb: debootstrap $suite $arch"
  debootstrap --foreign --variant=minbase --arch="$arch" "${include[@]}" "$suite" "$seed" >"$seed.log" 2>&1 ||
    failed "debootstrap, see $seed.log"
  touch "$seed.fetched"
fi

# Only a process outside can map all user ids into the namespace; the one inside waits for that.
unshare --user sh -c 'until grep -q . /proc/self/uid_map; do sleep 0.05; done; exec "$@"' - \
  unshare --mount --net --pid --kill-child --mount-proc "$(dirname "$0")/trydeb-steps.sh" "$deb" "$seed" "$root" &
steps=$!
trap 'jobs -pr | xargs -r kill -9; rm -rf --one-file-system "$root"' EXIT
while [ "$(readlink /proc/$steps/ns/user)" = "$(readlink /proc/$$/ns/user)" ]; do sleep 0.05; done
for map in gid_map uid_map; do echo '0 0 65536' >/proc/$steps/$map; done
wait $steps
