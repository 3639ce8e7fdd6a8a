#!/bin/sh
# Runs a daily job on one of many hosts. Put the same line into the crontab of each host:
#
#   0 3 * * *  LEASECTL_ENDPOINTS=n1:2379,n2:2379,n3:2379 cron-once.sh report ./make-report.sh
#
# The lock prevents concurrent runs. The key cron-done/NAME prevents a second run on a host that starts after the first has finished.
[ $# -ge 2 ] || { echo 'usage: [PERIOD=ID] cron-once.sh NAME COMMAND [ARG...]' >&2; exit 2; }
export PERIOD="${PERIOD:-$(date -u +%F)}"

leasectl lock --no-wait "cron/$1" -- sh -ec '
  key="cron-done/$1"; shift
  last=$(leasectl get --print-value-only "$key")
  [ "$last" != "$PERIOD" ] || exit 0
  "$@"
  leasectl put "$key" "$PERIOD" >/dev/null
' sh "$@"
status=$?

# 75: another host is running the job.
[ $status -eq 75 ] || exit $status
