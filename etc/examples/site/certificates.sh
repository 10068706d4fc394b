#!/bin/sh
# Makes and renews the certificates of a site, with OpenSSL 1.1 or newer, or LibreSSL. Keep the authority's key, ca.key,
# off the gateways. See docs/jobs/whole-site.md.
set -eu

usage='usage: sh certificates.sh HUB_HOST GATEWAY_HOST      an authority, hub.pem, site.pem and plant-7.pem
       sh certificates.sh --plant NAME GATEWAY_HOST  site.pem and NAME.pem for another plant, in the folder NAME
       sh certificates.sh --renew FILE.pem...        new dates for the same names and keys
A host is a name or an IP address, or several with commas between them. DAYS=730 changes the lifetime from 365 days.'
days=${DAYS:-365}
work=$(mktemp -d)
# What a failed run must remove, so that it can be repeated. These names have no spaces.
unfinished=

tidy() {
  rm -rf "$work"
  for leftover in $unfinished; do
    rm -rf "$leftover"
  done
}

fail() {
  echo "$1" >&2
  exit 1
}

ssl() {
  if ! openssl "$@" >"$work/log" 2>&1; then
    fail "openssl $1 failed: $(cat "$work/log")"
  fi
}

# Prints the subjectAltName for a list of hosts. mbedTLS before 3.5 finds an address only among the DNS names.
names() (
  IFS=,
  list=
  set -f
  case ,$1, in
    # An asterisk may only be the first label of a name.
    *,,* | *[!A-Za-z0-9.:,_*-]* | *[!,]\** | *\*[!.]*) fail "not a host name or an IP address: $1" ;;
  esac
  for host in $1; do
    case $host in
      *:*:*) list=$list,IP:$host ;; # LibreSSL refuses a DNS name with colons.
      *:*) fail "give the host without a port: $host" ;;
      *[!0-9.]*) list=$list,DNS:$host ;;
      *) list=$list,IP:$host,DNS:$host ;;
    esac
  done
  echo "${list#,}"
)

# sign FILE COMMON_NAME USE [NAMES] writes FILE.pem for FILE.key. Every extension is named, since the defaults vary.
sign() {
  printf '%s\n' basicConstraints=CA:false keyUsage=critical,digitalSignature "extendedKeyUsage=$3" \
    subjectKeyIdentifier=hash authorityKeyIdentifier=keyid ${4:+"subjectAltName=$4"} >"$work/ext"
  ssl req -new -sha256 -key "$1.key" -subj "/CN=$2" -out "$work/csr"
  ssl x509 -req -sha256 -in "$work/csr" -CA ca.pem -CAkey ca.key -set_serial "0x$(openssl rand -hex 16)" \
    -days "$days" -extfile "$work/ext" -out "$work/pem"
  ssl verify -CAfile ca.pem "$work/pem"
  cat "$work/pem" >"$1.pem"
  echo "$1.pem is valid until $(openssl x509 -in "$1.pem" -noout -enddate | cut -d= -f2)"
}

make_key() (
  umask 077
  ssl ecparam -name prime256v1 -genkey -noout -out "$1.key"
)

issue() {
  make_key "$1"
  sign "$@"
}

make_authority() {
  make_key ca
  printf '%s\n' basicConstraints=critical,CA:true keyUsage=critical,keyCertSign,cRLSign subjectKeyIdentifier=hash >"$work/ext"
  ssl req -new -sha256 -key ca.key -subj "/CN=Plant CA" -out "$work/csr"
  ssl x509 -req -sha256 -in "$work/csr" -signkey ca.key -days 3650 -extfile "$work/ext" -out ca.pem
}

# uses_of TEXT prints the extendedKeyUsage of a certificate. One that names no use has served for both.
uses_of() {
  case $1 in
    *'Web Server Auth'*'Web Client Auth'* | *'Web Client Auth'*'Web Server Auth'*) echo serverAuth,clientAuth ;;
    *'Web Server Auth'*) echo serverAuth ;;
    *'Web Client Auth'*) echo clientAuth ;;
    *) echo serverAuth,clientAuth ;;
  esac
}

# hosts_of TEXT prints the hosts of a certificate, with commas between them.
hosts_of() {
  echo "$1" |
    sed -n '/Subject Alternative Name/{n;s/IP Address://g;s/DNS://g;s/ //g;p;}' |
    tr , '\n' |
    sort -u |
    paste -sd, -
}

renew() {
  if [ ! -f "$1.pem" ] || [ ! -f "$1.key" ]; then
    fail "a renewal needs $1.pem and $1.key"
  fi
  text=$(openssl x509 -in "$1.pem" -noout -text)
  case $text in
    *CA:TRUE*) fail "$1.pem is an authority, which this script does not renew" ;;
  esac
  name=$(echo "$text" | sed -n 's/^ *Subject: *CN *= *\([^=]*\)$/\1/p')
  if [ -z "$name" ]; then
    fail "the subject of $1.pem is not just a common name, so this script cannot renew it"
  fi
  hosts=$(hosts_of "$text")
  if [ -n "$hosts" ]; then
    hosts=$(names "$hosts")
  fi
  sign "$1" "$name" "$(uses_of "$text")" "$hosts"
}

require_authority() {
  if [ ! -f ca.key ]; then
    fail "run this in the folder that has ca.key"
  fi
}

renew_all() {
  require_authority
  for file; do
    # A pattern such as *.pem also matches the authority.
    if [ $# = 1 ] || [ "${file##*/}" != ca.pem ]; then
      renew "${file%.pem}"
    fi
  done
}

# add_plant NAME GATEWAY_HOST
add_plant() {
  require_authority
  case $1 in
    # The hub gives its own rights to the names backend and desk.
    '' | -* | *[!A-Za-z0-9_-]* | ca | site | backend | desk) fail "a plant cannot have the name $1" ;;
  esac
  if [ -e "$1" ] || [ -e "$1.pem" ]; then
    fail "$1 exists already; --renew renews its certificates"
  fi
  site=$(names "$2")
  mkdir "$1"
  unfinished=$1
  cp ca.pem "$1"
  issue "$1/site" site serverAuth "$site"
  issue "$1/$1" "$1" clientAuth
}

# first_site HUB_HOST GATEWAY_HOST
first_site() {
  if [ -e ca.key ] || [ -e ca.pem ]; then
    fail "this folder has an authority already
$usage"
  fi
  hub=$(names "$1")
  site=$(names "$2")
  unfinished='ca.key ca.pem'
  make_authority
  issue hub hub serverAuth "$hub"
  issue site site serverAuth "$site"
  issue plant-7 plant-7 clientAuth
}

trap tidy EXIT
case $days in
  '' | 0* | *[!0-9]*) fail "DAYS must be a number of days" ;;
esac
case $#:${1:-} in
  3:--plant) add_plant "$2" "$3" ;;
  1:--renew) fail "$usage" ;;
  *:--renew)
    shift
    renew_all "$@"
    ;;
  2:[!-]*) first_site "$1" "$2" ;;
  *) fail "$usage" ;;
esac
unfinished=
