#!/usr/bin/env bash
# Installs a minimal Debian for any processor into a folder, unless it is there from an earlier run:
#   debian.sh FOLDER SUITE ARCH [PACKAGE,PACKAGE]
# Needs root and debootstrap, and for another processor qemu-user-static.
set -euo pipefail
folder=$1 suite=$2 arch=$3 packages=${4:-}
wanted="$suite $arch $packages"
[ "$(cat "$folder.fetched" 2>/dev/null)" != "$wanted" ] || exit 0

# The second stage reads the index of all Debian again for each pre-dependency, which is slow under emulation.
trim_index() {
  local index
  for index in "$folder"/var/lib/apt/lists/*_Packages; do
    awk 'NR == FNR { fetched[$1]; next } $2 in fetched' "$folder/debootstrap/debpaths" RS= ORS='\n\n' "$index" >"$index.new"
    mv "$index.new" "$index"
  done
}

echo "debootstrap $wanted"
rm -rf --one-file-system "$folder" "$folder.fetched"
mkdir -p "$folder"
# An initramfs with all drivers takes minutes to pack under emulation, and long to unpack at each boot.
if [[ $packages == *linux-image* ]]; then
  mkdir -p "$folder"/{etc/initramfs-tools/conf.d,usr/share/initramfs-tools/modules.d}
  echo MODULES=list >"$folder/etc/initramfs-tools/conf.d/virtio"
  printf '%s\n' virtio_pci virtio_blk ext4 crc32c >"$folder/usr/share/initramfs-tools/modules.d/virtio"
fi
{
  debootstrap --foreign --variant=minbase --arch="$arch" ${packages:+"--include=$packages"} "$suite" "$folder" &&
    trim_index &&
    container=lxc "$(dirname "$0")/isolated.sh" "$arch" chroot "$folder" /debootstrap/debootstrap --second-stage
} >"$folder.log" 2>&1 || { echo "debootstrap FAILED, see $folder.log"; exit 1; }
echo '127.0.0.1 localhost' >"$folder/etc/hosts"
rm -f "$folder"/var/cache/apt/archives/*.deb
echo "$wanted" >"$folder.fetched"
