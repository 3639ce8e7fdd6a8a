#!/bin/sh
# Installs a member. Run it as root in the directory that has the package, this directory, and member.json or the member's certificates.
# Run again, it replaces the programs and any keys, keeps the settings and the unit, and does not restart the member.
# Given member.json, it converts a stopped member that has certificates.
set -eu
umask 022
name=${1:?usage: sh three-nodes/install.sh NAME}
# The unit reads this file. It names either the cluster file or the certificates.
tls_env=/etc/leasehold/tls/tls.env

fail() {
  echo "install.sh: $1" >&2
  exit 1
}

# install_once FILE TARGET
install_once() {
  if [ ! -e "$2" ]; then install -m 644 "$1" "$2"; elif ! cmp -s "$1" "$2"; then echo "kept $2, which differs from $1"; fi
}

uses_cluster_file() { grep -qs ^LEASEHOLD_CLUSTER_FILE= $tls_env; }

check_cluster_file() {
  # A parser's error could quote the secret.
  names=$("$node" -p 'const { member, members } = require("./member.json"); member.id && Object.keys(members).join("\n")' 2>/dev/null) ||
    fail "./member.json is damaged, or is a client's file; copy member.json from leasehold init again"
  echo "$names" | grep -qxF -e "$name" || fail "./member.json does not list $name; use one of $(echo "$names" | paste -sd ' ')"
  if [ -f $tls_env ] && ! uses_cluster_file; then
    systemctl is-active leasehold | grep -qx -e inactive -e failed ||
      fail "this member runs with certificates; to convert it, first stop all members, and otherwise delete ./member.json"
  fi
}

# The marker is outside the data directory, so that it also counts when that disk is lost or not mounted.
install_marker() {
  touch /etc/leasehold/member.json.founded
  chown leasehold /etc/leasehold/member.json.founded
  install -D -m 644 three-nodes/founded-marker.conf /etc/systemd/system/leasehold.service.d/founded-marker.conf
}

install_cluster_file() {
  # A running member must never read half of it.
  install -m 640 -g leasehold member.json /etc/leasehold/member.json.new
  sync /etc/leasehold/member.json.new
  mv /etc/leasehold/member.json.new /etc/leasehold/member.json
  if uses_cluster_file; then return; fi
  if [ -e /etc/leasehold.env ]; then
    # These would override the file's addresses.
    sed -i -E 's/^(LEASEHOLD|ETCD)_(INITIAL_(CLUSTER|ADVERTISE)|ADVERTISE_CLIENT_URLS)/# &/' /etc/leasehold.env
  else
    printf '%s\n' '# Each setting is a flag of `leasehold --help`.' "LEASEHOLD_NAME=$name" \
      LEASEHOLD_DATA_DIR=/var/lib/leasehold/data LEASEHOLD_AUTO_COMPACTION_RETENTION=1h >/etc/leasehold.env
  fi
  install -D -m 644 three-nodes/backup-cluster-file.conf /etc/systemd/system/leasehold-backup.service.d/cluster-file.conf
  rm -f /etc/systemd/system/leasehold.service.d/existing.conf /etc/leasehold/existing.env
  if [ -e $tls_env ]; then cp $tls_env $tls_env.old; fi
  echo LEASEHOLD_CLUSTER_FILE=/etc/leasehold/member.json >$tls_env
}

install_certificates() {
  if [ -f "$name/tls.env" ]; then
    for file in "$name"/*; do [ "$file" = "$name/tls.env" ] || install -m 640 -g leasehold "$file" /etc/leasehold/tls; done
    install_once "$name/tls.env" $tls_env
  fi
  install_once "three-nodes/$name.env" /etc/leasehold.env
  install -D -m 644 three-nodes/existing.conf /etc/systemd/system/leasehold.service.d/existing.conf
}

# systemd has a fixed PATH, and the unit hides home directories, where nvm installs Node.
unit_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin
remedy="install Node 26 or later system-wide, or copy the node binary to /usr/local/bin"
node=$(env PATH=$unit_path node -p process.execPath) || fail "systemd will not find node in $unit_path; $remedy"
case $node in /root/* | /home/* | /run/user/*) fail "the service cannot read $node in a home directory; $remedy" ;; esac
printf 'v26.0.0\n%s\n' "$("$node" --version)" | sort -C -V || fail "$node is too old; $remedy"

package=$(ls -t leasehold-*.tgz 2>/dev/null | head -n 1)
[ -n "$package" ] || fail "there is no leasehold-VERSION.tgz here; create it with npm pack"
if [ -f member.json ]; then
  check_cluster_file
else
  [ -f "$name/tls.env" ] || [ -f $tls_env ] ||
    fail "there is no ./member.json, and there are no certificates in ./$name; create the file with leasehold init"
  [ -f "three-nodes/$name.env" ] || [ -f /etc/leasehold.env ] || fail "there is no three-nodes/$name.env; copy and edit n1.env"
fi

id leasehold >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/leasehold --shell /usr/sbin/nologin leasehold
sh three-nodes/install-package.sh "$package"

install -d -m 750 -g leasehold /etc/leasehold/tls
if [ -f member.json ]; then install_cluster_file; elif ! uses_cluster_file; then install_certificates; fi
if uses_cluster_file; then install_marker; fi
install_once three-nodes/leasehold.service /etc/systemd/system/leasehold.service

systemctl daemon-reload
# The unit becomes active only when a majority runs, so do not wait for it.
systemctl enable --now --no-block leasehold

# The keys are in /etc/leasehold.
rm -f member.json
if [ -f "$name/tls.env" ]; then rm -r "$name"; fi
