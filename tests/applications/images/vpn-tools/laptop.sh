#!/bin/sh
# A client of a VPN server, which sends everything through the tunnel.
# Usage: laptop.sh openvpn|wireguard HOST PORT
set -eu
# shellcheck source=tests/applications/images/vpn-tools/tunnels.sh
. /usr/local/bin/tunnels.sh

if [ "$1" = openvpn ]; then
    # This tunnel has no IPv6, which would go directly.
    ip -6 route del default
    openvpn_client "$2" "$3" local
else
    wireguard_client 2 "$2:$3" '0.0.0.0/0, ::/0' 'Address = 10.8.0.2, fd08::2' 'MTU = 1280' >/etc/wireguard/wg0.conf
    wg-quick up wg0
fi
ready "with a tunnel"
