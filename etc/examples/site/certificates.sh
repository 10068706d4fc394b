#!/bin/sh
# Makes a certificate authority, and certificates for the central broker (hub), for the gateway's listener (site) and for
# its uplink (plant-7). Keep ca.key off the gateway. See docs/guides/tls.md.
# Usage: sh certificates.sh HUB_HOST GATEWAY_HOST, each a name or an IP address
set -eu
: "${2:?give the host names of the central broker and of the gateway}"
[ ! -e ca.key ] || { echo "ca.key exists already" >&2; exit 1; }
key='-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'

host() {
  case $1 in *:*) echo "IP:$1" ;; *[!0-9.]*) echo "DNS:$1" ;; *) echo "IP:$1" ;; esac
}

issue() {
  echo "$2" > "$1.ext"
  openssl req $key -subj "/CN=$1" -keyout "$1.key" -out "$1.csr"
  openssl x509 -req -in "$1.csr" -CA ca.pem -CAkey ca.key -CAcreateserial -days 365 -extfile "$1.ext" -out "$1.pem"
  rm "$1.ext" "$1.csr"
}

openssl req -x509 $key -days 3650 -subj "/CN=Plant CA" -addext keyUsage=critical,keyCertSign,cRLSign -keyout ca.key -out ca.pem
issue hub "subjectAltName=$(host "$1")"
issue site "subjectAltName=$(host "$2")"
issue plant-7 extendedKeyUsage=clientAuth
