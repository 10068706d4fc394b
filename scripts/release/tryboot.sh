#!/usr/bin/env bash
# Tests a package as a real service: scripts/release/tryboot.sh FILE.deb [options of tryboot/run.ts]
# Makes a disk with Debian 12, or 13 if the package needs Debian's Node.js, for tryboot/run.ts. The system is
# kept in TRYDEB_DIR for the next run. Needs root, debootstrap, e2fsprogs, iproute2, and qemu-system-x86 or
# qemu-system-arm; for another processor also qemu-user-static. The emulator needs a core to itself.
set -euo pipefail
deb=$(realpath "$1")
cd "$(dirname "$0")"
arch=$(dpkg-deb -f "$deb" Architecture)
base=${TRYDEB_DIR:-/var/tmp/tidegate-trydeb}
failed() { echo "tryboot: FAILED: $*"; exit 1; }

case $arch in
  amd64) kernel=cloud-amd64 qemu=(qemu-system-x86_64) ;;
  arm64) kernel=cloud-arm64 qemu=(qemu-system-aarch64 -machine virt -cpu cortex-a53) ;;
  armhf) kernel=armmp qemu=(qemu-system-arm -machine virt,highmem=off -cpu cortex-a15) ;;
  *) failed "choose a package for amd64, arm64 or armhf" ;;
esac
for program in debootstrap mkfs.ext4 ip "${qemu[0]}"; do
  command -v "$program" >/dev/null || failed "$program is not installed"
done
suite=bookworm packages=systemd-sysv,mosquitto-clients,linux-image-$kernel
case $(dpkg-deb -f "$deb" Depends) in
  *nodejs*) suite=trixie packages+=,nodejs ;;
  *libatomic1*) packages+=,libatomic1 ;;
esac
seed=$base/boot-$suite-$arch
./debian.sh "$seed" "$suite" "$arch" "$packages"

work=$(mktemp -d -p "$base")
trap 'rm -rf "$work"' EXIT
cp -al "$seed" "$work/tree"
cp "$deb" "$work/tree/opt/t.deb"
cp tryboot/{steps.sh,worker.pl,plant.conf} "$work/tree/opt"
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
mkfs.ext4 -q -d "$work/tree" "$work/disk" 1500M

unshare --net sh -c 'ip link set lo up && exec "$@"' - node --import tsx tryboot/run.ts "${@:2}" -- "${qemu[@]}" \
  -drive "file=$work/disk,format=raw,if=virtio" -kernel "$seed"/boot/vmlinuz-* -initrd "$seed"/boot/initrd.img-*
