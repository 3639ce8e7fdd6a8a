#!/bin/bash
# Runs a script on a workstation that can reach the three hosts of cluster/launcher/namespaces.sh. Each host has its own /etc, /opt,
# /root and /var/lib under $HOSTS. The caller creates mount and PID namespaces, so everything is cleaned up when this process exits.
set -eu
here=$(dirname "$(realpath "$0")")
mkdir "$HOSTS"
mount -t tmpfs tmpfs "$HOSTS"
for n in 1 2 3; do
  mkdir -p "$HOSTS/n$n"/{opt,root,var}
  cp -a /etc "$HOSTS/n$n/etc"
done
PATH=$here/workstation:$PATH bash -e "$1" || { code=$?; tail -n 50 "$HOSTS"/n?/root/journal >&2; exit $code; }
