#!/bin/sh
# Like gluetun, lets only answers and the tunnel itself leave.
set -eu
nft "add table inet firewall
    add chain inet firewall output { type filter hook output priority 0; policy drop; }
    add rule inet firewall output oifname { lo, tun0 } accept
    add rule inet firewall output ip daddr 127.0.0.0/8 accept
    add rule inet firewall output ct direction reply accept
    add rule inet firewall output ip daddr $SERVER udp dport 1195 accept"
# The services that use this network must see the change.
echo "$SITE office" >>/etc/hosts
exec openvpn --config openvpn.conf --remote "$SERVER" 1195
