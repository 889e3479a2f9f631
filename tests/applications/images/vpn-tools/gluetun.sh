#!/bin/sh
# Sets the routes and the firewall that gluetun 3.41 derives from what it finds, without FIREWALL_INPUT_PORTS.
# Usage: gluetun.sh openvpn | wireguard PEER
set -eu
# shellcheck source=tests/applications/images/vpn-tools/tunnels.sh
. /usr/local/bin/tunnels.sh

both() {
    iptables "$@"
    ip6tables "$@"
}

# tables FAMILY ARGUMENT...
tables() {
    case $1 in
    4) shift && iptables "$@" ;;
    6) shift && ip6tables "$@" ;;
    esac
}

# first_address FAMILY LINK
first_address() {
    ip "-$1" -o address show dev "$2" | awk '{ sub("/.*", "", $4); print $4; exit }'
}

# Any route that could deliver a packet counts (internal/netlink/ipv6.go).
ipv6=unsupported
if ip -6 route show table all | grep -Eqv '^(unreachable|prohibit|blackhole|(local )?::1) '; then ipv6=supported; fi

case $1 in
openvpn) port=1194 ;;
wireguard) port=51820 ;;
esac

# internal/firewall/enable.go, and local.go and inbound.go of internal/routing.
for chain in INPUT OUTPUT FORWARD; do both -P $chain DROP; done
both -A INPUT -i lo -j ACCEPT
both -A OUTPUT -o lo -j ACCEPT
for chain in INPUT OUTPUT; do both -A $chain -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT; done
for family in 4 6; do
    ip -$family route | awk '$1 != "default" && $2 == "dev" { print $1, $3 }' | while read -r subnet link; do
        ip -o link show dev "$link" | grep -q link/ether || continue
        tables $family -A OUTPUT -o "$link" -s "$(first_address $family "$link")" -d "$subnet" -j ACCEPT
        tables $family -A INPUT -i "$link" -d "$subnet" -j ACCEPT
        ip6tables -A OUTPUT -o "$link" -d ff02::1:ff00:0/104 -j ACCEPT
        ip6tables -A INPUT -i "$link" -d ff02::1:ff00:0/104 -j ACCEPT
        ip -$family rule list to "$subnet" priority 98 | grep -q . || ip -$family rule add to "$subnet" priority 98
    done
    ip -$family route show default | while read -r _ _ gateway _ link _; do
        iptables -A OUTPUT -o "$link" -d $PROVIDER -p udp --dport "$port" -j ACCEPT
        ip -$family rule add from "$(first_address $family "$link")" table 200 priority 100
        ip -$family route replace default via "$gateway" dev "$link" table 200
    done
done
both -A OUTPUT -o tun0 -j ACCEPT

# route_by_wireguard FAMILY ADDRESS, as in internal/wireguard.
route_by_wireguard() {
    ip "-$1" address add "$2" dev tun0
    ip "-$1" route add default dev tun0 table 51820
    ip "-$1" rule add not fwmark 51820 table 51820 priority 101
}

if [ "$1" = openvpn ]; then
    openvpn_client $PROVIDER "$port"
else
    ip link add tun0 type wireguard || wireguard-go tun0
    wireguard_client "$2" "$PROVIDER:$port" '0.0.0.0/0, ::/0' 'FwMark = 51820' >/etc/wireguard/tun0.conf
    wg setconf tun0 /etc/wireguard/tun0.conf
    ip link set tun0 mtu 1320 up
    route_by_wireguard 4 "10.64.0.$2/32"
    [ $ipv6 = unsupported ] || route_by_wireguard 6 "fd64::$2/128"
fi
ready "IPv6 is $ipv6"
