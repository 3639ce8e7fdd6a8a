#!/bin/sh
# Runs a command under a lock with only curl. It excludes holders in Node.js, Go, Java and leasectl.
#
# If the lock is lost, the command gets SIGTERM, and the script exits with 1. Unlike `leasectl lock`, it does not stop the command's
# children or one that ignores the signal, so protect important writes with the fencing token in LEASEHOLD_LOCK_TOKEN.
#
# CERTS is the folder that `leasectl cert` exports. With neither it nor ENDPOINT, the member is http://127.0.0.1:2379.
set -eu
[ $# -ge 2 ] || { echo 'usage: [CERTS=certs/client] [ENDPOINT=URL,...] [TTL=15] curl-lock.sh NAME COMMAND [ARG...]' >&2; exit 2; }
name=$(printf %s "$1" | sed 's/[\\"]/\\&/g')
shift
ttl_ms=$((${TTL:-15} * 1000))
[ -z "${CERTS:-}" ] || ENDPOINT=${ENDPOINT:-$(cat "$CERTS/endpoints")}
endpoints=${ENDPOINT:-http://127.0.0.1:2379},

# Sets $now, in milliseconds. Without Linux's monotonic clock, it is up to a second early, which `step_ms` allows for.
if [ -r /proc/uptime ]; then
  clock() { read -r now _ </proc/uptime; now=${now%.*}${now#*.}0; }
  step_ms=10
else
  clock() { now=$(date +%s)000; }
  step_ms=1000
fi

# call VERB JSON TIMEOUT_MS: calls one member, and sets $sent, $status and $body. Fails if another member should be tried.
call() {
  clock
  sent=$now
  body=$(curl -sS --connect-timeout 2 --max-time "$(printf %d.%03d $(($3 / 1000)) $(($3 % 1000)))" -w ' %{http_code}' \
    ${CERTS:+--cacert "$CERTS/ca.crt" --cert "$CERTS/client.crt" --key "$CERTS/client.key"} \
    "${endpoints%%,*}/v1/locks/$1" -d "$2" 2>&1) || body="$body 503"
  status=${body##* }
  case $body in '{'*' 429') ;; '{'*' '[24]??) return 0 ;; esac
  endpoints=${endpoints#*,}${endpoints%%,*},
  return 1
}
field() { printf %s "$body" | sed -n "s/.*\"$1\":\"*\([^\",}]*\).*/\1/p"; }
report() { printf '%s\n' "${body% *}" | sed 's/.*"message":"\(.*\)","code".*/\1/; s/\\"/"/g' >&2; }
# A validity counts from when its request was sent. The margin covers the time that this script needs to react.
extend() { deadline=$((sent + $(field valid_ms) - step_ms - 300)); }
# Sets $left, and fails if the lock can no longer be relied on.
is_valid() { clock; left=$((deadline - now)); [ $left -gt 0 ]; }
# renew TIMEOUT_MS: fails if the lock is lost. If the member is unavailable, the old deadline still holds.
renew() {
  call renew "{\"id\":\"$id\"}" "$1" || return 0
  if [ "$status" = 200 ]; then extend; else report; deadline=0; return 1; fi
}
# Repeats a call on each member until one serves it.
call_any() { for _ in $(echo "$endpoints" | tr , ' '); do ! call "$@" || return 0; done; return 1; }

# A wait is repeated after a minute, at the end of the queue. This bounds the time that a member which hangs can cost.
failures=0
until call acquire "{\"name\":\"$name\",\"ttl\":\"${ttl_ms}ms\",\"wait\":\"60s\",\"label\":\"curl-lock.sh pid $$\"}" 65000 &&
  [ "$status" != 409 ]; do
  if [ "$status" = 409 ]; then failures=0; else failures=$((failures + 1)); fi
  case $body in 'curl: (58)'* | 'curl: (60)'* | 'curl: (77)'*) failures=60 ;; esac # a wrong or missing certificate
  [ $failures -lt 60 ] || { report; exit 1; }
  sleep 0.5
done
[ "$status" = 200 ] || { report; exit 1; }
id=$(field id)
LEASEHOLD_LOCK_TOKEN=$(field token)
export LEASEHOLD_LOCK_TOKEN
extend
# If every member fails, the lock expires.
trap 'call_any release "{\"id\":\"$id\"}" 5000 || :' EXIT
is_valid || { renew 5000 && is_valid; } || { echo 'the lock was lost' >&2; exit 1; }

exec 3<&0
"$@" <&3 3<&- &
command=$!
(
  while kill -0 $$ 2>/dev/null && is_valid; do
    [ $left -gt $((ttl_ms * 2 / 3)) ] || renew $((left < ttl_ms / 5 ? left : ttl_ms / 5)) || break
    sleep 0.1
  done
  kill $command 2>/dev/null
  exit 1
) >/dev/null &
renewer=$!
trap 'kill $command 2>/dev/null || :' HUP INT TERM
# A signal ends `wait` early, but the lock must be held until the command has exited.
while result=0; wait $command || result=$?; kill -0 $command 2>/dev/null; do :; done
kill $renewer 2>/dev/null || :
wait $renewer 2>/dev/null || [ $? != 1 ] || { echo 'the lock was lost' >&2; exit 1; }
# A renewal that succeeds proves that the lock was held throughout.
call_any renew "{\"id\":\"$id\"}" 5000 && [ "$status" = 200 ] || { report; echo 'the lock may have been lost' >&2; exit 1; }
exit $result
