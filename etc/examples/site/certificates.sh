#!/bin/sh
# Makes and renews the certificates of a site, with OpenSSL 1.1 or newer, or LibreSSL. Keep the authority's key, ca.key,
# off the gateways. See docs/guides/whole-site.md.
set -eu
usage='usage: sh certificates.sh HUB_HOST GATEWAY_HOST      an authority, hub.pem, site.pem and plant-7.pem
       sh certificates.sh --plant NAME GATEWAY_HOST  site.pem and NAME.pem for another plant, in the folder NAME
       sh certificates.sh --renew FILE.pem...        new dates for the same names and keys
A host is a name or an IP address, or several with commas between them. DAYS=730 changes the lifetime from 365 days.'
days=${DAYS:-365}
work=$(mktemp -d)
# What a failed run must remove, so that it can be repeated.
unfinished=
trap 'rm -rf "$work" $unfinished' EXIT

fail() { echo "$1" >&2; exit 1; }
ssl() { openssl "$@" >"$work/log" 2>&1 || fail "openssl $1 failed: $(cat "$work/log")"; }

# Prints the subjectAltName for a list of hosts. mbedTLS before 3.5 finds an address only among the DNS names.
names() (
  IFS=, list=
  set -f
  # An asterisk may only be the first label of a name.
  case ,$1, in *,,* | *[!A-Za-z0-9.:,_*-]* | *[!,]\** | *\*[!.]*) fail "not a host name or an IP address: $1" ;; esac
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

key() { (umask 077 && ssl ecparam -name prime256v1 -genkey -noout -out "$1.key"); }
issue() { key "$1"; sign "$@"; }

authority() {
  key ca
  printf '%s\n' basicConstraints=critical,CA:true keyUsage=critical,keyCertSign,cRLSign subjectKeyIdentifier=hash >"$work/ext"
  ssl req -new -sha256 -key ca.key -subj "/CN=Plant CA" -out "$work/csr"
  ssl x509 -req -sha256 -in "$work/csr" -signkey ca.key -days 3650 -extfile "$work/ext" -out ca.pem
}

renew() {
  [ -f "$1.pem" ] && [ -f "$1.key" ] || fail "a renewal needs $1.pem and $1.key"
  text=$(openssl x509 -in "$1.pem" -noout -text)
  case $text in *CA:TRUE*) fail "$1.pem is an authority, which this script does not renew" ;; esac
  name=$(echo "$text" | sed -n 's/^ *Subject: *CN *= *\([^=]*\)$/\1/p')
  [ -n "$name" ] || fail "the subject of $1.pem is not just a common name, so this script cannot renew it"
  hosts=$(echo "$text" | sed -n '/Subject Alternative Name/{n;s/IP Address://g;s/DNS://g;s/ //g;p;}' | tr , '\n' | sort -u | paste -sd, -)
  [ -z "$hosts" ] || hosts=$(names "$hosts")
  use=
  case $text in *'Web Server Auth'*) use=serverAuth ;; esac
  case $text in *'Web Client Auth'*) use=${use:+$use,}clientAuth ;; esac
  # A certificate that names no use has served for both.
  sign "$1" "$name" "${use:-serverAuth,clientAuth}" "$hosts"
}

case $days in '' | 0* | *[!0-9]*) fail "DAYS must be a number of days" ;; esac
case ${1:-} in --plant | --renew) [ -f ca.key ] || fail "run this in the folder that has ca.key" ;; esac
case $#:${1:-} in
  3:--plant)
    # The hub gives its own rights to the names backend and desk.
    case $2 in '' | -* | *[!A-Za-z0-9_-]* | ca | site | backend | desk) fail "a plant cannot have the name $2" ;; esac
    [ ! -e "$2" ] && [ ! -e "$2.pem" ] || fail "$2 exists already; --renew renews its certificates"
    site=$(names "$3")
    mkdir "$2"
    unfinished=$2
    cp ca.pem "$2"
    issue "$2/site" site serverAuth "$site"
    issue "$2/$2" "$2" clientAuth
    ;;
  1:--renew) fail "$usage" ;;
  *:--renew)
    shift
    # A pattern such as *.pem also matches the authority.
    for file; do [ $# -gt 1 ] && [ "${file##*/}" = ca.pem ] || renew "${file%.pem}"; done
    ;;
  2:[!-]*)
    [ ! -e ca.key ] && [ ! -e ca.pem ] || fail "this folder has an authority already
$usage"
    hub=$(names "$1")
    site=$(names "$2")
    unfinished='ca.key ca.pem'
    authority
    issue hub hub serverAuth "$hub"
    issue site site serverAuth "$site"
    issue plant-7 plant-7 clientAuth
    ;;
  *) fail "$usage" ;;
esac
unfinished=
