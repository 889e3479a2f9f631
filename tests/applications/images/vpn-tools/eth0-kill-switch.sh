#!/bin/sh
# An OpenVPN client with a handwritten kill switch, which names eth0 and knows nothing of IPv6.
set -eu
# shellcheck source=tests/applications/images/vpn-tools/tunnels.sh
. /usr/local/bin/tunnels.sh

subnet=$(ip route show dev eth0 scope link | awk '{ print $1; exit }')
iptables -A OUTPUT -o eth0 -d "$subnet" -j ACCEPT
iptables -A OUTPUT -o eth0 -d $PROVIDER -p udp --dport 1194 -j ACCEPT
iptables -A OUTPUT -o eth0 -j DROP
openvpn_client $PROVIDER 1194
ready "with a tunnel"
