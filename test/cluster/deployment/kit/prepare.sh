#!/bin/bash
# prepare.sh TEST: builds what a test of `npm run kit` needs in $KIT. Run it in the repository's root, in a mount namespace of its own.
#
#   image          the root file system of the container image
#   opt/TAG        /opt/leasehold of each image tag
#   guest          the root file system of the emulated machine
set -euo pipefail
unset TMPDIR
umask 022
cache=$PWD/.cache/kit
dockerfile=cluster/containers/Dockerfile
release=$(sed -n 's/^FROM node:\([0-9]*\).*/\1/p' $dockerfile | tail -1)
node=$PWD/.cache/nodes/$release
version=$(node -p 'require("./package.json").version')
mkdir -p "$cache" "$KIT/opt"
[ -d "$node" ] || micromamba create --yes --quiet --prefix "$node" --channel conda-forge "nodejs=$release"
# The guest has no network, and installs from this cache.
export PATH=$node/bin:$PATH npm_config_cache=$KIT/npm-cache npm_config_loglevel=error

# debian FOLDER PACKAGES: creates a minimal Debian root with Node.
debian() {
  local archive
  archive=$cache/debian-$(md5sum <<<"$2" | cut -c-8).tar
  if [ ! -f "$archive" ]; then
    echo "building a Debian root with $2"
    mmdebstrap --quiet --variant=essential --format=tar --dpkgopt=force-unsafe-io --include="$2" bookworm "$archive.$(basename "$KIT")"
    mv "$archive.$(basename "$KIT")" "$archive"
  fi
  mkdir "$1"
  tar -xf "$archive" -C "$1" --numeric-owner
  cp -a "$node/bin" "$node/lib" "$1/usr/local"
}

# first_stage CLONE TAG: runs the first RUN line of a clone's Dockerfile.
first_stage() {
  echo "packing and installing leasehold $2"
  mkdir -p "$KIT/opt/$2" "$KIT/mount/leasehold"
  # Node itself may be in /opt, so that is overlaid and not replaced.
  (cd "$1" && unshare --mount sh -ec "mount -t overlay -o lowerdir=$KIT/mount:/opt overlay /opt; mount --bind $KIT/opt/$2 /opt/leasehold
    $(sed -n 's/^RUN //p' $dockerfile | head -1)" >/dev/null)
}

node -e 'import("./test/support/clone.ts").then(({ cloneTo }) => cloneTo(`${process.env.KIT}/clone`))'
first_stage "$KIT/clone" "$version"

if [ "$1" != systemd ]; then
  # The equivalent of node:slim, and the second stage.
  debian "$KIT/image" passwd
  chroot "$KIT/image" sh -ec "useradd --uid 1000 --user-group node; $(sed -n 's/^RUN //p' $dockerfile | tail -n +2)"
  cp -a "$KIT/opt/$version" "$KIT/image/opt/leasehold"
fi

if [ "$1" = chart-upgrade ]; then
  mkdir "$KIT/previous"
  commit=$(node -p 'require("./test/support/build-release.ts").previousRelease.commit')
  git archive "$commit" | tar -x -C "$KIT/previous"
  first_stage "$KIT/previous" previous
fi

if [ "$1" = systemd ] || [ "$1" = kubelet ]; then
  debian "$KIT/guest" systemd-sysv,udev,dbus,kmod,iproute2,mount,passwd,curl,containerd,tiny-initramfs,linux-image-cloud-amd64
  chroot "$KIT/guest" sh -ec 'mktirfs -o /boot/initrd -m no -M no --include-modules=virtio_pci,virtio_blk $(ls /lib/modules)'
  mv "$KIT/npm-cache" "$KIT/guest/root/.npm"
  # The cache is indexed by the registry's URL.
  printf 'offline=true\nregistry=%s\n' "$(npm config get registry)" >"$KIT/guest/root/.npmrc"
fi
