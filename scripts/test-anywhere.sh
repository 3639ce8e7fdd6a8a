#!/bin/sh
# scripts/test-anywhere.sh USER: runs `npm start` and, beside it, `npm test` as that user, in a copy of this tree and under all the unusual
# conditions that they must tolerate. Needs Linux, root, iproute2 and git.
set -eu
user=${1:?usage: scripts/test-anywhere.sh USER, such as root or nobody}

# The last stage runs as the user, in the copy.
if [ "${2:-}" = run ]; then
  npm start >"$HOME/start.log" 2>&1 &
  start=$!
  ready() { node dist/bin/leasectl.js put anywhere yes >/dev/null 2>&1; }
  for _ in $(seq 600); do
    if ready || ! kill -0 "$start"; then break; fi
    sleep 1
  done
  ready || { cat "$HOME/start.log"; echo 'npm start does not serve'; exit 1; }
  # These variables must not reach the programs under test.
  ETCDCTL_ENDPOINTS=127.0.0.1:9 ETCDCTL_USER=nobody:wrong ETCDCTL_WRITE_OUT=json ETCDCTL_API=3 npm test
  ready || { cat "$HOME/start.log"; echo 'npm start did not survive npm test'; exit 1; }
  exit
fi

# A source archive without .git, in a private directory, reached through a symbolic link.
umask 077
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
trap 'exit 130' INT TERM
copy="$home/Mes projets (été) [1]/leasehold"
mkdir -p "$copy"
cd "$(dirname "$0")/.."
git ls-files --cached --others --exclude-standard -z | tar --null --ignore-failed-read -T - -cf - | tar --no-same-permissions -C "$copy" -xf -
ln -s "$copy" "$home/link"
cd "$home/link"
node scripts/setup.mjs
chown -R "$user" "$home"

# A network of its own keeps the default ports free, and has no IPv6. All processes end with the PID namespace.
unshare --net --pid --fork --kill-child --mount-proc sh -ec '
  ip link set lo up
  if [ -d /proc/sys/net/ipv6 ]; then echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6; fi
  "$@"' sh \
  setpriv --reuid="$user" --regid="$(id -g "$user")" --clear-groups \
  env HOME="$home" LANG=tr_TR.UTF-8 LC_ALL=tr_TR.UTF-8 TZ=Pacific/Chatham \
  http_proxy=http://127.0.0.1:9 https_proxy=http://127.0.0.1:9 HTTP_PROXY=http://127.0.0.1:9 HTTPS_PROXY=http://127.0.0.1:9 \
  sh scripts/test-anywhere.sh "$user" run
