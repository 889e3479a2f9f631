#!/bin/sh
# Like kylemanna/openvpn, creates the device and masquerades its clients on eth0.
set -eu
mkdir -p /dev/net
[ -c /dev/net/tun ] || mknod /dev/net/tun c 10 200
nft 'add table ip nat
    add chain ip nat POSTROUTING { type nat hook postrouting priority srcnat; }
    add rule ip nat POSTROUTING ip saddr 192.168.255.0/24 oifname eth0 masquerade'
exec "$@"
