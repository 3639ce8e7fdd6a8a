#!/bin/sh
# Runs a daily job on one of many hosts. Put the same line into the crontab of each host:
#
#   0 3 * * *  LEASECTL_ENDPOINTS=n1:2379,n2:2379,n3:2379 cron-once.sh report ./make-report.sh
[ $# -ge 2 ] || { echo 'usage: [PERIOD=ID] cron-once.sh NAME COMMAND [ARG...]' >&2; exit 2; }
export PERIOD="${PERIOD:-$(date -u +%F)}"

# `once` decides which host runs the job. The lock cron/NAME and the key cron-done/NAME also exclude hosts that have the
# script of release 0.4.0 or earlier, which uses only those.
exec leasectl once "$1" --occurrence="$PERIOD" --retry --wait=0 -- leasectl lock "cron/$1" -- sh -ec '
  key="cron-done/$1"; shift
  last=$(leasectl get --print-value-only "$key")
  [ "$last" != "$PERIOD" ] || exit 0
  "$@"
  leasectl put "$key" "$PERIOD" >/dev/null
' sh "$@"
