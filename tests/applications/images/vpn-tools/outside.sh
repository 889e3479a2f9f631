#!/bin/sh
# The world outside: a VPN provider, and hosts on the internet and on a LAN that tell their callers who they are.
# Usage: outside.sh PORT...
set -eu
# shellcheck source=tests/applications/images/vpn-tools/tunnels.sh
. /usr/local/bin/tunnels.sh

sysctl -qw net.ipv4.ip_forward=0
ip address add $PROVIDER dev lo
wireguard_server 10.64.0. fd64:: 'Address = 10.64.0.1/24, fd64::1/64' >/etc/wireguard/wg0.conf
wg-quick up wg0
openvpn_server 10.64.1.0 --local $PROVIDER
exec answer.py "$@"
