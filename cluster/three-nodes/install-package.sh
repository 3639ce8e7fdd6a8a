#!/bin/sh
# Installs or upgrades the programs in /opt/leasehold, with the dependency versions that the release was tested with.
set -eu
package=$(realpath "${1:?usage: sh install-package.sh leasehold-VERSION.tgz}")
# The service's user must be able to read them.
umask 022
home=/opt/leasehold/lib/node_modules/leasehold
install -d -m 755 /opt/leasehold /opt/leasehold/bin /opt/leasehold/lib /opt/leasehold/lib/node_modules

# The installed release stays as it is if a step fails.
rm -rf $home.new
mkdir $home.new
cd $home.new
tar -xzf "$package" --strip-components=1 --no-same-owner
chmod -R a+rX .
cp dist/lockfile.json package-lock.json
# `npm ci` would refuse a lockfile that lacks the optional packages of other platforms. This takes the same versions from it.
npm install --omit=dev --ignore-scripts --no-save --no-audit --no-fund

rm -rf $home.old
if [ -e $home ]; then mv $home $home.old; fi
mv $home.new $home
ln -sf $home/dist/bin/leasehold.js /opt/leasehold/bin/leasehold
ln -sf $home/dist/bin/leasectl.js /opt/leasehold/bin/leasectl
ln -sf $home/dist/bin/cluster.js /opt/leasehold/bin/leasehold-cluster
rm -rf $home.old
sync -f $home
