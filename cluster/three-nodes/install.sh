#!/bin/sh
# Installs a member. Run it as root in the directory that has the package, this directory and the member's certificates.
# Run again, it replaces the programs and any certificates, keeps the settings and the unit, and does not restart the member.
set -eu
umask 022
name=${1:?usage: sh three-nodes/install.sh NAME}

fail() {
  echo "install.sh: $1" >&2
  exit 1
}

# install_once FILE TARGET
install_once() {
  if [ ! -e "$2" ]; then install -m 644 "$1" "$2"; elif ! cmp -s "$1" "$2"; then echo "kept $2, which differs from $1"; fi
}

# systemd has a fixed PATH, and the unit hides home directories, where nvm installs Node.
unit_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin
remedy="install Node 20.19 or later system-wide, or copy the node binary to /usr/local/bin"
node=$(env PATH=$unit_path node -p process.execPath) || fail "systemd will not find node in $unit_path; $remedy"
case $node in /root/* | /home/* | /run/user/*) fail "the service cannot read $node in a home directory; $remedy" ;; esac
printf 'v20.19.0\n%s\n' "$("$node" --version)" | sort -C -V || fail "$node is too old; $remedy"

package=$(ls -t leasehold-*.tgz 2>/dev/null | head -n 1)
[ -n "$package" ] || fail "there is no leasehold-VERSION.tgz here; create it with npm pack"
[ -f "$name/tls.env" ] || [ -f /etc/leasehold/tls/tls.env ] || fail "there are no certificates in ./$name; create them with leasectl cert"
[ -f "three-nodes/$name.env" ] || [ -f /etc/leasehold.env ] || fail "there is no three-nodes/$name.env; copy and edit n1.env"

id leasehold >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/leasehold --shell /usr/sbin/nologin leasehold
sh three-nodes/install-package.sh "$package"

install -d -m 750 -g leasehold /etc/leasehold/tls
if [ -f "$name/tls.env" ]; then
  for file in "$name"/*; do [ "$file" = "$name/tls.env" ] || install -m 640 -g leasehold "$file" /etc/leasehold/tls; done
  install_once "$name/tls.env" /etc/leasehold/tls/tls.env
fi
install_once "three-nodes/$name.env" /etc/leasehold.env
install_once three-nodes/leasehold.service /etc/systemd/system/leasehold.service

systemctl daemon-reload
# The unit becomes active only when a majority runs, so do not wait for it.
systemctl enable --now --no-block leasehold

# The keys are in /etc/leasehold/tls.
if [ -f "$name/tls.env" ]; then rm -r "$name"; fi
