#!/bin/sh
# A VPN server, and a web server and a resolver that log their clients. The nodes can also reach those two directly.
ip address add "$SPARE_HOST/32" dev lo
mkdir -m 777 /logs
dnsmasq --user=root --no-resolv --bind-interfaces --listen-address="$SPARE_HOST" --address="/test/$SPARE_HOST" \
    --log-queries --log-facility=/logs/queries
nginx -c /mnt/outside.conf
exec openvpn --config server.conf --local "$CLIENT_HOST"
