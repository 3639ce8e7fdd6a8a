#!/bin/sh
# Runs a command under a lock with only curl. It excludes holders in Node.js, Go, Java and leasectl.
#
# Unlike `leasectl lock`, it does not stop the command if the lock is lost. It reports the loss afterwards, so protect important writes with
# the fencing token in LEASEHOLD_LOCK_TOKEN.
set -eu
[ $# -ge 2 ] || { echo 'usage: [ENDPOINT=http://127.0.0.1:2379] [TTL=15] curl-lock.sh NAME COMMAND [ARG...]' >&2; exit 2; }
ttl=${TTL:-15}
name=$(printf %s "$1" | base64 | tr -d '\n')
shift

# call PATH JSON [SECONDS]
call() { curl -fsS --max-time "${3:-5}" "${ENDPOINT:-http://127.0.0.1:2379}/v3/$1" -d "$2"; }
# Prints a field of the response, and fails if there is none.
field() { sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p" | grep .; }
token() { call kv/range "{\"key\": \"$key\"}" | field create_revision; }

lease=$(call lease/grant "{\"TTL\": $ttl}" | field ID)
while sleep $(((ttl + 2) / 3)) && kill -0 $$; do call lease/keepalive "{\"ID\": $lease}" || :; done >/dev/null 2>&1 &
# Revoking the lease releases the lock.
trap 'kill $! || :; call lease/revoke "{\"ID\": $lease}" >/dev/null || :' EXIT
trap 'exit 1' INT TERM

key=$(call lock/lock "{\"name\": \"$name\", \"lease\": $lease}" 0 | field key)
LEASEHOLD_LOCK_TOKEN=$(token)
export LEASEHOLD_LOCK_TOKEN
status=0
"$@" || status=$?
[ "$(token)" = "$LEASEHOLD_LOCK_TOKEN" ] || { echo 'the lock may have been lost while the command ran' >&2; exit 1; }
exit $status
