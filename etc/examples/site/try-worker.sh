#!/bin/sh
# For install-worker.sh: starts the process of this folder, and exits with 1 unless it works.
#   sh try-worker.sh ADDRESS [NETWORK_NAMESPACE_OF_THE_BOX | unix-only]
# It must answer the job that the folder's script trial-job prints. Without a job, it must run for five seconds.
set -eu

scratch=$(mktemp -d)
children=
trap 'kill -9 $children 2>/dev/null || true; rm -r "$scratch"' EXIT

fail() {
  echo "$1" >&2
  exit 1
}

is_running() {
  kill -0 "$1" 2>/dev/null
}

# A job may be binary.
job_start() {
  head -c 200 "$scratch/job" | tr -c '[:print:]' .
}

# A datagram socket sends nothing when it connects.
has_no_ip_sockets() {
  LC_ALL=C bash -c ': </dev/udp/127.0.0.1/9' 2>&1 | grep -q 'Address family not supported'
}

# Where systemd cannot make a namespace, as in some containers, it goes on without one, or ends with the status 225.
case ${2:-} in
  '') ;;
  "$(readlink /proc/self/ns/net)") exit 225 ;;
  unix-only) has_no_ip_sockets || fail "this system cannot keep the trial off the network" ;;
esac
touch "$scratch/job" "$scratch/answer"
if [ -e trial-job ] && ! sh trial-job >"$scratch/job"; then
  fail "the script trial-job has failed"
fi

if [ -s "$scratch/job" ]; then
  # A small box loads a large model slowly.
  tidegate nng req --listen "$1" --raw --file "$scratch/job" --wait 15s --timeout 135s >"$scratch/answer" &
else
  sleep 5 &
fi
judge=$!
sh run "$1" &
worker=$!
children="$judge $worker"

while is_running "$judge" && is_running "$worker"; do
  sleep 0.1
done
if ! is_running "$worker"; then
  fail "the process has ended"
fi
if ! wait "$judge"; then
  fail "the worker has not answered the job $(job_start)"
fi
case $(head -c 8 "$scratch/answer" | tr '\0' .) in
  '{"error"' | '!failed'*) fail "the worker has answered the job $(job_start) with $(cat "$scratch/answer")" ;;
  '!later'*) echo "The worker has answered $(cat "$scratch/answer"). That passes, since a trial has no network." >&2 ;;
esac
