#!/bin/bash
# `make reproduce`: builds the release in two folders under different conditions and compares every file byte by byte.
# ARCHS as for `make deb`. A build must not depend on the folder, umask, time zone, locale, earlier builds or the time.
# Uses the working copies of the files that git tracks. On failure, both folders are kept for comparison.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
place=$(mktemp -d /tmp/reproduce-XXXXXX)
SOURCE_DATE_EPOCH=$(git -C "$root" log -1 --format=%ct)
export SOURCE_DATE_EPOCH

copy() { # FOLDER
  mkdir -p "$1"
  git -C "$root" ls-files -z --cached --others --exclude-standard | tar -C "$root" --null --files-from=- --ignore-failed-read -cf - | tar -C "$1" -xf -
  # Link the files: a package resolved from another location would get a different path. Other hidden folders are left
  # out, since running tests create and delete them.
  local packages=("$root"/node_modules/{*,.bin,.package-lock.json})
  mkdir "$1/node_modules"
  cp -al "${packages[@]}" "$1/node_modules" 2>/dev/null || cp -a --remove-destination "${packages[@]}" "$1/node_modules"
}

one() { # FOLDER: runs in a subshell of its own
  copy "$1"
  cd "$1"
  npx --no-install tsx scripts/build.ts
  # shellcheck disable=SC2086
  npx --no-install tsx scripts/release/dist.ts ${ARCHS:-amd64 arm64 armhf} > /dev/null
  # shellcheck disable=SC2086
  npx --no-install tsx scripts/release/deb.ts ${ARCHS:-}
  cp dist/sbom.cdx.json release/tidegate.cdx.json
  (cd release && sha256sum ./* > SHA256SUMS)
}

(umask 022; export TZ=UTC LC_ALL=C; one "$place/a")
# Use one CPU, to expose compressors whose output depends on the number of CPUs.
(umask 077; export TZ=Asia/Kathmandu LC_ALL=C.UTF-8; taskset -pc 0 $BASHPID > /dev/null 2>&1 || true; one "$place/another-folder/b")

cd "$place/a/release"
differ=0
for file in *; do
  if cmp -s "$file" "$place/another-folder/b/release/$file"; then echo "same    $file"
  else echo "DIFFERS $file"; differ=1; fi
done
if [ "$(ls | wc -l)" -ne "$(ls "$place/another-folder/b/release" | wc -l)" ]; then echo "other files in $place"; differ=1; fi
if [ "$differ" -eq 0 ]; then rm -rf "$place"; else echo "compare: $place"; fi
exit "$differ"
