#!/bin/bash
# Creates the network namespaces n1 to n3 (10.0.0.1 to 10.0.0.3), then runs a command. Start it with `unshare --mount --net`, so that the
# namespaces are removed when it exits.
set -eu
mount -t tmpfs tmpfs /run
mkdir /run/netns
ip link set lo up
ip link add lan type bridge
ip addr add 10.0.0.100/24 dev lan
ip link set lan up
for n in 1 2 3; do
  ip netns add "n$n"
  ip link add "n$n" type veth peer name eth0 netns "n$n"
  ip link set "n$n" master lan up
  ip -n "n$n" link set lo up
  ip -n "n$n" addr add "10.0.0.$n/24" dev eth0
  ip -n "n$n" link set eth0 up
done
exec "$@"
