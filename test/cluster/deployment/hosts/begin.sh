#!/bin/bash
# Runs a script beside the three machines of cluster/launcher/namespaces.sh, of which each has its own /etc, /opt, /root and /var/lib below HOSTS. In
# mount and process namespaces of its own, so that all of it ends with this process.
set -eu
here=$(dirname "$(realpath "$0")")
mkdir "$HOSTS"
mount -t tmpfs tmpfs "$HOSTS"
for n in 1 2 3; do
  mkdir -p "$HOSTS/n$n"/{opt,root,var}
  cp -a /etc "$HOSTS/n$n/etc"
done
PATH=$here/desk:$PATH bash -e "$1" || { code=$?; tail -n 50 "$HOSTS"/n?/root/journal >&2; exit $code; }
