#!/bin/sh
# Binding to the device keeps apart two clients that run at the same time.
# shellcheck disable=SC2016 # OpenVPN sets these
echo 'echo "$dev $OPENVPN_INTRANET" >connected' >up.sh
openvpn --client --remote "$HOST" --nobind --dev tun --route-noexec --script-security 2 --route-up '/bin/sh up.sh' \
    --ca /etc/openvpn/server.crt --cert /etc/openvpn/client.crt --key /etc/openvpn/client.key &
timeout 3 sh -c 'until [ -s connected ]; do sleep 0.1; done'
read -r device intranet <connected
ip route append "$intranet" dev "$device"
curl -fsS -m 2 --interface "$device" "http://$intranet/$KEY" | grep "intranet /$KEY"
