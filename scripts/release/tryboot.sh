#!/usr/bin/env bash
# Tests a package as a real service:
#   scripts/release/tryboot.sh FILE.deb [--only gateway|site|changes|workers|services] [options of run.ts]
# Makes boxes with Debian 12, or 13 if the package needs Debian's Node.js. Emulated ones run the gateway alone
# (tryboot/run.ts) and the recommended site (tryboot/site.ts). For this machine's processor, containers take the site
# through its changes (tryboot/changes.ts); `workers` and `services` are parts of that: several processes side by side,
# and the command tidegate-worker.
# The system and the old packages are kept in TRYDEB_DIR for the next run.
# Needs root, debootstrap, e2fsprogs, iproute2, and qemu-system-x86 or qemu-system-arm; for another processor also
# qemu-user-static; for the site also systemd-container, faketime and a Python with pynng (make peers). The emulator
# needs a core to itself.
set -euo pipefail
deb=$(realpath "$1")
cd "$(dirname "$0")"
arch=$(dpkg-deb -f "$deb" Architecture)
base=${TRYDEB_DIR:-/var/tmp/tidegate-trydeb}
failed() { echo "tryboot: FAILED: $*"; exit 1; }
shift
only= part=
if [ "${1:-}" = --only ]; then
  only=${2:-}
  [[ $only =~ ^(gateway|site|changes|workers|services)$ ]] || failed "--only takes gateway, site, changes, workers or services"
  [[ ! $only =~ workers|services ]] || part=$only only=changes
  shift 2
fi

case $arch in
  amd64) kernel=cloud-amd64 qemu=(qemu-system-x86_64) ;;
  arm64) kernel=cloud-arm64 qemu=(qemu-system-aarch64 -machine virt -cpu cortex-a53) ;;
  armhf) kernel=armmp qemu=(qemu-system-arm -machine virt,highmem=off -cpu cortex-a15) ;;
  *) failed "choose a package for amd64, arm64 or armhf" ;;
esac
wants() { [ "${only:-$1}" = "$1" ] && { [ "$1" != changes ] || [ "$arch" = "$(dpkg --print-architecture)" ]; }; }
[ -z "$only" ] || wants "$only" || failed "a container needs a package for this machine's processor"
programs=(debootstrap ip)
[ "$only" = changes ] || programs+=(mkfs.ext4 "${qemu[0]}")
! wants changes || programs+=(systemd-nspawn)
for program in "${programs[@]}"; do
  command -v "$program" >/dev/null || failed "$program is not installed"
done
if [ "$only" != gateway ]; then
  faketime=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) python=../../.python/bin/python
  [ -e "$faketime" ] || failed "faketime is not installed"
  [ -x $python ] || python=python3
  $python -c 'import pynng' || failed "pynng is not installed: make peers"
fi
suite=bookworm packages=systemd-sysv,mosquitto-clients,python3-venv,python3-cffi-backend,libnng1,openssl,sqlite3
case $(dpkg-deb -f "$deb" Depends) in
  *nodejs*) suite=trixie packages+=,nodejs ;;
  *libatomic1*) packages+=,libatomic1 ;;
esac
seed=$base/container-$suite-$arch
[ "$only" = changes ] || seed=$base/boot-$suite-$arch packages+=,linux-image-$kernel
./debian.sh "$seed" "$suite" "$arch" "$packages"

work=$(mktemp -d -p "$base")
trap 'rm -rf "$work"' EXIT
cp -al "$seed" "$work/tree"
cp "$deb" "$work/tree/opt/t.deb"
cp tryboot/{common.sh,worker.pl,plant.conf} "$work/tree/opt"
units=$work/tree/etc/systemd/system
cat >"$units/steps.service" <<'UNIT'
[Unit]
Wants=multi-user.target systemd-networkd.service
SuccessAction=poweroff-force
FailureAction=poweroff-force
[Service]
Type=oneshot
ExecStart=/opt/steps.sh
OOMScoreAdjust=-1000
OOMPolicy=continue
StandardInput=tty
StandardOutput=tty
UNIT
# The address exists only while the cable is in. Whatever waits for it waits for ever, so no step depends on a time.
printf '[Match]\nType=ether\n[Network]\nAddress=10.0.2.15/24\n' >"$work/tree/etc/systemd/network/cable.network"
mkdir -p "$units"/{network-online.target.wants,systemd-networkd-wait-online.service.d}
ln -sf /lib/systemd/system/systemd-networkd-wait-online.service "$units/network-online.target.wants"
printf '[Service]\nExecStart=\nExecStart=/lib/systemd/systemd-networkd-wait-online --timeout=0\n' \
  >"$units/systemd-networkd-wait-online.service.d/patient.conf"
# A login would take the console, and the others only take time.
for unit in getty.target timers.target ldconfig.service e2scrub_reap.service; do ln -s /dev/null "$units/$unit"; done

# boot STEPS COMMAND... runs the command in a network of its own, with an emulator whose fresh disk has these steps.
boot() {
  cp "tryboot/$1" "$work/tree/opt/steps.sh"
  rm -f "$work/disk"
  mkfs.ext4 -q -d "$work/tree" "$work/disk" 1500M
  unshare --net sh -c 'ip link set lo up && exec "$@"' - "${@:2}" -- "${qemu[@]}" \
    -drive "file=$work/disk,format=raw,if=virtio" -kernel "$seed"/boot/vmlinuz-* -initrd "$seed"/boot/initrd.img-*
}

! wants gateway || boot steps.sh node --import tsx tryboot/run.ts "$@"
[ "$only" != gateway ] || exit 0

$python tryboot/pynng-wheel.py "$seed" "$work/tree/opt/wheels"
new_desk() {
  rm -rf "$work/desk" && mkdir "$work/desk"
  dpkg-deb --fsys-tarfile "$deb" | tar -x -C "$work/desk" --strip-components=7 ./usr/share/doc/tidegate/examples/site
}

# add_release VERSION COMMIT gives the box the package of that release.
add_release() {
  local old=$base/tidegate_$1_$arch.deb
  if [ ! -e "$old" ]; then
    git clone -q ../.. "$work/old" && git -C "$work/old" checkout -q "$2"
    XZ_LEVEL=0 make -C "$work/old" deb ARCHS="$arch" && mv "$work/old/release/${old##*/}" "$old"
    rm -rf "$work/old"
  fi
  cp "$old" "$work/tree/opt/$1.deb"
}

if wants changes; then
  [ -n "$part" ] || add_release 3.0.0 c3a1efee
  [ "$part" = workers ] || add_release 4.0.0 69336547
  new_desk
  cp tryboot/site-steps.sh "$work/tree/opt/steps.sh"
  cp tryboot/{change,service}-steps.sh "$work/tree/opt"
  # The containers take over the control group that they are started in, so they get one of their own.
  scope=(systemd-run --quiet --scope --property=Delegate=yes)
  [ -d /run/systemd/system ] || scope=(tryboot/own-group.sh)
  "${scope[@]}" unshare --net sh -c 'ip link set lo up && ip address add 10.0.2.2 dev lo && ip address add 10.0.2.15 dev lo &&
    exec "$@"' - node --import tsx tryboot/changes.ts "$work/desk" "$work/tree" "$part"
  rm -f "$work"/tree/opt/*.0.deb
fi

wants site || exit 0
new_desk
echo +0 >"$work/clock"
boot site-steps.sh env LD_PRELOAD="$faketime" FAKETIME_TIMESTAMP_FILE="$work/clock" FAKETIME_CACHE_DURATION=1 \
  FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_FORCE_MONOTONIC_FIX=0 NO_FAKE_STAT=1 node --import tsx tryboot/site.ts "$work/desk"
