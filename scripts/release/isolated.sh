#!/usr/bin/env bash
# Runs a command in its own user, mount, process and network namespaces, where programs for ARCH run too:
#   isolated.sh ARCH COMMAND...
# So the standard ports are free, and no process, mount or qemu registration outlives the command. Needs root.
set -euo pipefail
arch=$1

if [ $$ = 1 ]; then
  # Since Linux 6.7 a user namespace has its own table of interpreters. Before that, the machine's table must have qemu.
  if [ "$arch" != "$(dpkg --print-architecture)" ] && mount -t binfmt_misc none /proc/sys/fs/binfmt_misc; then
    declare -A qemu=([amd64]=x86_64 [arm64]=aarch64 [armhf]=arm)
    cat "/usr/lib/binfmt.d/qemu-${qemu[$arch]}.conf" >/proc/sys/fs/binfmt_misc/register
  fi
  # The default processor authenticates pointers, which is very slow to emulate.
  [ "$arch" != arm64 ] || export QEMU_CPU=cortex-a53
  exec "${@:2}"
fi

# Only a process outside can map all user ids into the namespace; the one inside waits for that.
unshare --user sh -c 'until grep -q . /proc/self/uid_map; do sleep 0.05; done; exec "$@"' - \
  unshare --mount --net --pid --kill-child --mount-proc "$0" "$@" &
inside=$!
trap 'jobs -pr | xargs -r kill -9' EXIT
while [ "$(readlink /proc/$inside/ns/user)" = "$(readlink /proc/$$/ns/user)" ]; do sleep 0.05; done
for map in gid_map uid_map; do echo '0 0 65536' >/proc/$inside/$map; done
wait $inside
