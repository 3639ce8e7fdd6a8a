#!/bin/sh
# Installs a member. Run it as root in the directory that has the package, this directory and the member's certificates.
set -eu
name=${1:?usage: sh three-nodes/install.sh NAME}

fail() {
  echo "install.sh: $1" >&2
  exit 1
}

# systemd has a fixed PATH, and the unit hides home directories, where nvm installs Node.
unit_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin
remedy="install Node 20.19 or later system-wide, or copy the node binary to /usr/local/bin"
node=$(env PATH=$unit_path node -p process.execPath) || fail "systemd will not find node in $unit_path; $remedy"
case $node in /root/* | /home/* | /run/user/*) fail "the service cannot read $node in a home directory; $remedy" ;; esac
printf 'v20.19.0\n%s\n' "$("$node" --version)" | sort -C -V || fail "$node is too old; $remedy"

package=$(ls -t leasehold-*.tgz | head -n 1)

id leasehold >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/leasehold --shell /usr/sbin/nologin leasehold
npm install --global --prefix=/opt/leasehold "./$package"

install -d -m 750 -g leasehold /etc/leasehold/tls
install -m 640 -g leasehold "$name"/* /etc/leasehold/tls
install -m 644 "three-nodes/$name.env" /etc/leasehold.env
install -m 644 three-nodes/leasehold.service /etc/systemd/system

systemctl daemon-reload
# The unit becomes active only when a majority runs, so do not wait for it.
systemctl enable --now --no-block leasehold

# The keys are in /etc/leasehold/tls.
rm -r "$name"
