#!/bin/sh
# Does what the README of linuxserver/wireguard suggests as PostUp: only private addresses go around the tunnel.
set -eu

gateway=$(ip route | awk '/default/ { print $3 }')
# With nft, because the guests' kernel lacks the target REJECT of iptables.
nft 'add table ip switch; add chain ip switch output { type filter hook output priority 0; }'
for subnet in 192.168.0.0/16 10.0.0.0/8 172.16.0.0/12; do
    ip route add $subnet via "$gateway"
    nft add rule ip switch output ip daddr $subnet accept
done
nft add rule ip switch output oifname != wg0 mark != "$(wg show wg0 fwmark)" fib daddr type != local reject
