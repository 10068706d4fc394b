#!/usr/bin/env bash
# Installs the missing prerequisites of a target. Called by the Makefile:
#   setup.sh packages   the npm packages of package-lock.json; fails if they are unavailable
#   setup.sh start      only those that `make start` needs, in little time and memory
#   setup.sh driver F   compiles the package nanomsg, which `start` leaves for later, if the configuration F uses it
#   setup.sh prepare    the packages and a build, for `npm pack` and for an install from a git URL; called by npm
#   setup.sh peers      Debian packages of programs that tests and benchmarks talk to. Also a Python with the
#                       libraries of the samples, by micromamba or pip, and NNG 1.11 by micromamba. Never fails: without
#                       root, apt or network, the tests that need them are skipped
# Must not stop or start any service, leave one enabled that it has brought, or reinstall anything that is up to date.
# Must run in bash 3.2, which macOS has.
set -u
cd "$(dirname "$0")/.."

# program:package, in the order they are checked
peers=(mosquitto:mosquitto mosquitto_pub:mosquitto-clients nngcat:nng-utils nanocat:nanomsg-utils openssl:openssl redis-server:redis-server
  chromium:chromium promtool:prometheus gcc:gcc groff:groff fish:fish zsh:zsh faketime:faketime slapd:slapd
  nft:nftables ip:iproute2 sqlite3:sqlite3 shellcheck:shellcheck
  tinyproxy:tinyproxy-bin microsocks:microsocks pgbouncer:pgbouncer bindfs:bindfs mkfs.ext4:e2fsprogs
  mariadbd:mariadb-server-core mariadb:mariadb-client-core rabbitmq-server:rabbitmq-server nats-server:nats-server nginx:nginx
  influxd:influxdb victoria-metrics:victoria-metrics)
# files that identify packages without a program
headers=(/usr/include/nng/nng.h:libnng-dev /usr/lib/python3/dist-packages/pymodbus:python3-pymodbus
  /usr/lib/python3/dist-packages/serial_asyncio:python3-serial-asyncio)
policy=${DPKG_ROOT:-}/usr/sbin/policy-rc.d

say() { echo "setup: $*" >&2; }

has() { node scripts/build/packages.mjs has "$1"; }

need_node() {
  local major minor
  if ! command -v node >/dev/null; then say "Node.js 20.19 or newer is needed"; exit 1; fi
  IFS=. read -r major minor _ <<<"$(node -p process.versions.node)"
  if ((major < 20 || (major == 20 && minor < 19))); then say "Node.js 20.19 or newer is needed, this is $(node -v)"; exit 1; fi
}

run_npm() {
  # Compile addons against the headers shipped with this Node.js, if any, to avoid a download.
  local prefix
  prefix=$(node -p 'require("node:path").dirname(require("node:path").dirname(fs.realpathSync(process.execPath)))')
  if [ -f "$prefix/include/node/node.h" ]; then export npm_config_nodedir="$prefix"; fi
  # Under `npm install --global`, `--omit=dev` or `--dry-run`, npm passes these options on in the environment.
  # So it does with --allow-scripts, which it refuses in a project: there, the list in package.json applies.
  unset npm_config_allow_scripts
  TIDEGATE_SETUP=1 npm "$@" --global=false --location=project --prefix=. --include=dev --dry-run=false --loglevel=error \
    </dev/null >&2
}

nanomsg_waits() { [ -d node_modules/nanomsg ] && [ ! -e node_modules/nanomsg/build/Release/node_nanomsg.node ]; }

compile_nanomsg() {
  say "compiling the package nanomsg (nanomsg.log)"
  run_npm rebuild nanomsg 2>nanomsg.log || say "nanomsg does not compile here; only driver = nanomsg needs it"
}

# Compiling takes as long as all the rest of a first start.
driver() {
  if nanomsg_waits && node dist/main.js check -c "$1" 2>&1 | grep -q 'npm package nanomsg'; then compile_nanomsg; fi
}

packages() {
  need_node
  if has all; then return 0; fi
  # `npm ci` would first delete the packages of a gateway that `make start` is running.
  if has start; then
    if nanomsg_waits; then compile_nanomsg; fi
    say "npm install, for the tools"
    run_npm install --no-save && has all && return 0
  fi
  say "npm ci"
  run_npm ci || { say "npm ci failed"; exit 1; }
}

start_packages() {
  need_node
  if has start; then return 0; fi
  say "npm ci, without the tools for tests"
  stage=$PWD/node_modules.$$
  trap 'rm -rf "$stage"' EXIT
  node scripts/build/packages.mjs stage "$stage" && cd "$stage" || exit 1
  run_npm ci --ignore-scripts || { say "npm ci failed"; exit 1; }
  cd ..
  # The folder itself stays, since it may be a mounted volume.
  mkdir -p node_modules && find node_modules/ -mindepth 1 -maxdepth 1 -exec rm -rf {} + &&
    mv "$stage"/node_modules/{*,.bin,.package-lock.json} node_modules/
}

# To prepare a git URL, npm runs `npm install` in a temporary clone. Under --global that inner npm is global too: it
# moves the package's folder aside, where the outer npm is unpacking dependencies, and puts a link to the clone in its
# place. The clone is deleted afterwards, and with it the installation. This puts the folder back.
undo_global_link() {
  local modules=${npm_config_global_prefix:-}/lib/node_modules aside
  local installed=$modules/${npm_package_name:-}
  [ -n "${_PACOTE_NO_PREPARE_:-}" ] && [ -L "$installed" ] && [ "$installed" -ef . ] || return 0
  rm "$installed"
  for aside in "$modules/.$npm_package_name"-????????; do [ ! -d "$aside" ] || mv "$aside" "$installed"; break; done
  mkdir -p "$installed"
  # What the outer npm has written through the link meanwhile.
  if [ -d node_modules ]; then cp -R node_modules "$installed/" && rm -r node_modules; fi
}

# npm packs every file with such a name, whatever package.json says.
refuse_forced_files() {
  local forced
  forced=$(ls | grep -iE '^(readme|copying|licen[cs]e)(\..*[^~$])?$' | grep -vxE 'README\.md|LICENSE')
  [ -z "$forced" ] || { say "npm would also pack $forced: move it away, or use make dist"; exit 1; }
}

# npm runs `prepare` at the end of every `npm ci`, and twice for a git URL. Standard output belongs to `npm pack`.
prepare() {
  [ -z "${TIDEGATE_SETUP:-}" ] || return 0
  case ${npm_command:-} in pack | publish) refuse_forced_files ;; esac
  undo_global_link
  packages
  [ -f dist/.npmignore ] && [ -z "$(find src docs scripts README.md package.json -newer dist/.npmignore | head -1)" ] && return 0
  node --import tsx scripts/build.ts >&2
}

# The links through which systemd or SysV init starts something at boot.
boot_links() {
  find "${DPKG_ROOT:-}"/etc/{systemd/system,rc2.d} -type l \( -path '*.wants/*' -o -path '*/rc2.d/S*' \) 2>/dev/null | sort
}

# Debian starts a service as soon as its package is installed; a temporary policy script that exits 101 prevents that.
hold_services() {
  links_before=$(boot_links)
  trap release_services EXIT
  [ -e "$policy" ] && return 0
  own_policy=1
  printf '#!/bin/sh\nexit 101\n' >"$policy" && chmod 755 "$policy"
}

# Tests start their servers themselves. Comparing the links also finds the services of dependencies, such as epmd.
release_services() {
  local link
  comm -13 <(echo "$links_before") <(boot_links) | while read -r link; do
    if [[ $link == */rc2.d/* ]]; then update-rc.d "${link##*/S??}" disable </dev/null >>apt.log 2>&1; else rm -f "$link"; fi
  done
  [ -z "${own_policy:-}" ] || rm -f "$policy"
}

peers() {
  local missing=() row
  for row in "${peers[@]}"; do
    command -v "${row%%:*}" >/dev/null || [ -x "/usr/sbin/${row%%:*}" ] || missing+=("${row##*:}")
  done
  for row in "${headers[@]}"; do [ -e "${row%%:*}" ] || missing+=("${row##*:}"); done
  compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || missing+=(postgresql)
  command -v micromamba >/dev/null || python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
  ((${#missing[@]} == 0)) && return 0
  if ! command -v apt-get >/dev/null || [ "$(id -u)" != 0 ]; then
    say "not installed: ${missing[*]} (root and apt are needed); tests that need them are skipped"
    return 0
  fi
  say "installing these Debian packages and their dependencies, with their services off (apt.log): ${missing[*]}"
  export DEBIAN_FRONTEND=noninteractive
  hold_services
  local apt=(apt-get -q -o DPkg::Lock::Timeout=120 -o Acquire::Retries=2)
  {
    timeout 180 "${apt[@]}" update
    timeout 600 "${apt[@]}" install -y --no-install-recommends "${missing[@]}" ||
      # One unavailable package must not block the others.
      for row in "${missing[@]}"; do timeout 120 "${apt[@]}" install -y --no-install-recommends "$row"; done
  } </dev/null >apt.log 2>&1
  for row in "${missing[@]}"; do
    dpkg -s "$row" >/dev/null 2>&1 || say "$row could not be installed (apt.log); tests that need it are skipped"
  done
  return 0
}

# The libraries of etc/examples, in .python/ unless the system's Python has them. Debian has no package of pynng.
# The tests take any version, because conda-forge may have only an older one than the manual asks for.
python_libraries() {
  local python
  for python in .python/bin/python python3; do "$python" -c 'import pynng, numpy, paho.mqtt' 2>/dev/null && return 0; done
  local libraries=(pynng numpy 'paho-mqtt>=2') limited=(node scripts/test/time-limit.mjs 600)
  say "installing Python with pynng, numpy and paho-mqtt in .python/, up to 280 MB (python.log)"
  rm -rf .python
  if command -v micromamba >/dev/null; then
    "${limited[@]}" micromamba create -y -q -p "$PWD/.python" -c conda-forge python "${libraries[@]}"
  else
    python3 -m venv .python && "${limited[@]}" .python/bin/python -m pip install -q "${libraries[@]}"
  fi </dev/null >python.log 2>&1 || say "pynng could not be installed (python.log); tests that need it are skipped"
}

# For the tests' workers, since Debian 12's libnng can stop dialling. It cannot share .python/ with an older pynng.
newer_nng() {
  [ ! -e .nng/include/nng/nng.h ] && command -v micromamba >/dev/null || return 0
  say "installing NNG 1.11 in .nng/, 35 MB (nng.log)"
  rm -rf .nng
  node scripts/test/time-limit.mjs 600 micromamba create -y -q -p "$PWD/.nng" -c conda-forge 'nng>=1.11,<2' \
    </dev/null >nng.log 2>&1 || say "NNG 1.11 could not be installed (nng.log); the tests use the system's libnng"
}

case "${1:-}" in
  packages) packages ;;
  start) start_packages ;;
  driver) driver "$2" ;;
  prepare) prepare ;;
  peers) (peers); python_libraries; newer_nng ;;
  *) say "usage: setup.sh packages|start|driver FILE|prepare|peers"; exit 64 ;;
esac
