#!/bin/sh
# What the other scripts share: both ends of OpenVPN and WireGuard, and the addresses outside.

# shellcheck disable=SC2034 # for the scripts that include this
PROVIDER=198.51.100.1 LAN=192.168.250.0/24

# wireguard_client PEER ENDPOINT ALLOWED_IPS [LINE...]: prints a configuration.
wireguard_client() {
    printf '%s\n' '[Peer]' "PublicKey = $(cat /etc/wireguard/server.pub)" "Endpoint = $2" "AllowedIPs = $3" \
        '[Interface]' "PrivateKey = $(cat "/etc/wireguard/$1.key")"
    shift 3
    printf '%s\n' "$@"
}

# wireguard_server IPV4_PREFIX IPV6_PREFIX [LINE...]: prints a configuration with all peers. IPV6_PREFIX may be empty.
wireguard_server() {
    for peer in $(seq 2 9); do
        printf '%s\n' '[Peer]' "PublicKey = $(cat "/etc/wireguard/$peer.pub")" "AllowedIPs = $1$peer${2:+, $2$peer}"
    done
    shift 2
    printf '%s\n' '[Interface]' "PrivateKey = $(cat /etc/wireguard/server.key)" 'ListenPort = 51820' "$@"
}

# openvpn_client HOST PORT [local]: returns once the tunnel has all IPv4 traffic. A local host needs no gateway.
openvpn_client() {
    openvpn --client --remote "$1" "$2" --nobind --dev tun0 --redirect-gateway def1 ${3:+"$3"} \
        --writepid /run/openvpn.pid \
        --ca /etc/openvpn/server.crt --cert /etc/openvpn/client.crt --key /etc/openvpn/client.key &
    until ip route | grep -q '^128.0.0.0/1 '; do sleep 0.5; done
}

# openvpn_server SUBNET [OPTION...]
openvpn_server() {
    subnet=$1
    shift
    openvpn --server "$subnet" 255.255.255.0 --topology subnet --dev tun0 --dh none --duplicate-cn "$@" \
        --ca /etc/openvpn/client.crt --cert /etc/openvpn/server.crt --key /etc/openvpn/server.key &
    until ip route | grep -q "^$subnet/24 "; do sleep 0.5; done
}

# ready FINDING: tells the checker that all is set up, and keeps running.
ready() {
    echo "ready, $1"
    exec sleep infinity
}
