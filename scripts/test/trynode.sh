#!/usr/bin/env bash
# Builds the last commit and runs its tests on another version of Node.js, such as 24 or 22.23.5, taken from npm's
# `node-linux-*` packages. Called by `make trynode`. Works in a clone with its own node_modules, because addons are
# compiled for one version; the clone is kept if a test fails.
# Usage: trynode.sh VERSION [options and files for vitest]
set -euo pipefail
version=${1:?usage: trynode.sh VERSION [options and files for vitest]}
shift
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d -t "node$version.XXXX")
trap 'if (($? == 0)); then rm -rf "$work"; else echo "trynode: failed on Node.js $version, see $work" >&2; fi' EXIT

package=node-$(node -p '`${process.platform}-${process.arch}`')
npm install --prefix "$work/node" --no-audit --no-fund --loglevel=error "$package@$version"
export PATH=$work/node/node_modules/$package/bin:$PATH
[[ $(node -v). == "v$version".* ]] || { echo "trynode: $(node -v) runs instead of $version" >&2; exit 1; }

git clone --quiet "$root" "$work/tree"
CI=1 make -C "$work/tree" test-all TESTS="$*"
echo "trynode: passed on Node.js $(node -v)"
