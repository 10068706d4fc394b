#!/usr/bin/env bash
# Tests the amd64 package as a real service: scripts/release/tryboot.sh release/tidegate_0.8.0_amd64.deb
# Boots a fresh Debian 12 with systemd in an emulated machine of 256 MB without network, and runs tryboot-steps.sh in
# it. The system is kept in TRYDEB_DIR for the next run. Needs root on amd64, debootstrap, e2fsprogs and
# qemu-system-x86.
set -euo pipefail
deb=$(realpath "$1")
base=${TRYDEB_DIR:-/var/tmp/tidegate-trydeb}
seed=$base/bookworm-boot
failed() { echo "tryboot: FAILED: $*"; exit 1; }

for program in debootstrap mkfs.ext4 qemu-system-x86_64; do
  command -v $program >/dev/null || failed "$program is not installed"
done
mkdir -p "$base"
if [ ! -e "$seed.fetched" ]; then
  rm -rf "$seed"
  echo "tryboot: debootstrap bookworm"
  unshare --mount debootstrap --variant=minbase --include=systemd-sysv,linux-image-cloud-amd64,mosquitto-clients \
    bookworm "$seed" >"$seed.log" 2>&1 || failed "debootstrap, see $seed.log"
  touch "$seed.fetched"
fi

work=$(mktemp -d -p "$base")
trap 'rm -rf "$work"' EXIT
cp -al "$seed" "$work/tree"
cp "$deb" "$work/tree/opt/t.deb"
cp "$(dirname "$0")/tryboot-steps.sh" "$work/tree/opt/steps.sh"
cat >"$work/tree/etc/systemd/system/steps.service" <<'UNIT'
[Unit]
Requires=multi-user.target
After=multi-user.target
SuccessAction=poweroff-force
FailureAction=poweroff-force
[Service]
Type=oneshot
ExecStart=/opt/steps.sh
StandardOutput=tty
TTYPath=/dev/ttyS0
UNIT
mkfs.ext4 -q -d "$work/tree" "$work/disk" 1500M

timeout --foreground 1800 qemu-system-x86_64 -m 256 -nic none -display none -monitor none -serial stdio \
  -drive "file=$work/disk,format=raw,if=virtio" -kernel "$seed"/boot/vmlinuz-* -initrd "$seed"/boot/initrd.img-* \
  -append 'root=/dev/vda rw quiet console=ttyS0 systemd.unit=steps.service systemd.mask=serial-getty@ttyS0.service' \
  </dev/null | tee "$work/log"
grep -q 'tryboot: all passed' "$work/log" || failed "see above"
