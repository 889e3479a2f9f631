#!/bin/sh
# A VPN server with the rules of an image, or of a common guide.
# Usage: server.sh wg-easy | linuxserver | lan-blocked | stack-only
set -eu
# shellcheck source=tests/applications/images/vpn-tools/tunnels.sh
. /usr/local/bin/tunnels.sh

# wireguard IPV6_PREFIX ADDRESSES POST_UP
wireguard() {
    wireguard_server 10.8.0. "$1" "Address = $2" "PostUp = $3" >/etc/wireguard/wg0.conf
    wg-quick up wg0
}

# wg_easy PROGRAM SUBNET: prints the hook of one family, from its first database migration.
wg_easy() {
    echo "$1 -t nat -A POSTROUTING -s $2 -o eth0 -j MASQUERADE; $1 -A INPUT -p udp --dport 51820 -j ACCEPT;" \
        "$1 -A FORWARD -i wg0 -j ACCEPT; $1 -A FORWARD -o wg0 -j ACCEPT"
}

case $1 in
wg-easy)
    wireguard fd08:: '10.8.0.1/24, fd08::1/112' "$(wg_easy iptables 10.8.0.0/24); $(wg_easy ip6tables fd08::/112)"
    ;;
linuxserver)
    # From its defaults/server.conf.
    forward='iptables -A FORWARD -i %i -j ACCEPT; iptables -A FORWARD -o %i -j ACCEPT'
    wireguard '' 10.8.0.1 "$forward; iptables -t nat -A POSTROUTING -o eth+ -j MASQUERADE"
    ;;
lan-blocked)
    iptables -A FORWARD -o eth0 -d $LAN -j DROP
    iptables -t nat -A POSTROUTING -s 10.8.0.0/24 -o eth0 -j MASQUERADE
    openvpn_server 10.8.0.0 --port 51820
    ;;
stack-only)
    subnet=$(ip route show dev eth0 scope link | awk '{ print $1; exit }')
    iptables -t nat -A POSTROUTING -s 10.8.0.0/24 -d "$subnet" -j MASQUERADE
    openvpn_server 10.8.0.0 --port 51820
    ;;
esac
ready "as a server"
