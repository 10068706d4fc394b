#!/usr/bin/env bash
# Tests a package in a fresh Debian 12, or 13 if it needs Debian's Node.js: scripts/release/trydeb.sh FILE.deb
# Runs lintian, prepares the system with debootstrap (kept in TRYDEB_DIR for the next run) and calls trydeb-steps.sh in
# namespaces of its own. Needs root, debootstrap, lintian, systemd, nngcat, redis-server, and for ARM qemu-user-static.
set -euo pipefail
deb=$(realpath "$1")
arch=$(dpkg-deb -f "$deb" Architecture)
base=${TRYDEB_DIR:-/var/tmp/tidegate-trydeb}
suite=bookworm
packages=
[ "$arch" != armhf ] || packages=libatomic1
if [[ $(dpkg-deb -f "$deb" Depends) == *nodejs* ]]; then suite=trixie packages=nodejs; fi
seed=$base/$suite-$arch
root=$base/root-$arch-$$
failed() { echo "trydeb: FAILED: $*"; exit 1; }

for program in debootstrap lintian systemd-analyze nngcat curl ip ss redis-server; do
  command -v $program >/dev/null || failed "$program is not installed"
done
lintian --allow-root --fail-on error,warning "$deb" || failed lintian

here=$(dirname "$0")
"$here/debian.sh" "$seed" "$suite" "$arch" "$packages"
trap 'rm -rf --one-file-system "$root"' EXIT
"$here/isolated.sh" "$arch" "$here/trydeb-steps.sh" "$deb" "$seed" "$root"
