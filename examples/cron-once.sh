#!/bin/sh
# Runs a daily job on one of many hosts. Put the same line into the crontab of each host:
#
#   0 3 * * *  LEASECTL_ENDPOINTS=n1:2379,n2:2379,n3:2379 cron-once.sh report ./make-report.sh
[ $# -ge 2 ] || { echo 'usage: [PERIOD=ID] cron-once.sh NAME COMMAND [ARG...]' >&2; exit 2; }
export PERIOD="${PERIOD:-$(date -u +%F)}"
name=$1
shift
exec leasectl once "$name" --occurrence="$PERIOD" --retry --wait=0 -- "$@"
