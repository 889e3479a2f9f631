#!/bin/sh
# Takes a client's tunnel away, with its routes. The firewall stays.
set -eu

link=tun0
[ ! -e /sys/class/net/wg0 ] || link=wg0
if [ -e /run/openvpn.pid ]; then kill "$(cat /run/openvpn.pid)"; else ip link del $link; fi
while [ -e /sys/class/net/$link ]; do sleep 0.2; done
