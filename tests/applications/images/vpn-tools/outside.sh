#!/bin/sh
# The world outside: a VPN provider, and hosts on the internet and on a LAN that tell their callers who they are.
# Usage: outside.sh PORT...
set -eu
# shellcheck source=tests/applications/images/vpn-tools/tunnels.sh
. /usr/local/bin/tunnels.sh

sysctl -qw net.ipv4.ip_forward=0 net.ipv4.icmp_ratemask=0
# Docker looks up the image's registry under a lock, so a silent resolver would stall all of it.
nft 'add table inet resolver
    add chain inet resolver prerouting { type filter hook prerouting priority 0; }
    add rule inet resolver prerouting udp dport 53 reject'
ip address add $PROVIDER dev lo
wireguard_server 10.64.0. fd64:: 'Address = 10.64.0.1/24, fd64::1/64' >/etc/wireguard/wg0.conf
wg-quick up wg0
openvpn_server 10.64.1.0 --local $PROVIDER
exec answer.py "$@"
