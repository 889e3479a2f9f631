#!/bin/sh
# Starts a client as linuxserver/wireguard does, with `AllowedIPs = 0.0.0.0/0` alone, as its README advises.
# Usage: linuxserver-client.sh PEER [kill-switch | broken]
set -eu
# shellcheck source=tests/applications/images/vpn-tools/tunnels.sh
. /usr/local/bin/tunnels.sh

case ${2:-} in
'') post_up=true ;;
broken) post_up=false ;;
kill-switch) post_up=linuxserver-kill-switch.sh ;;
esac
wireguard_client "$1" $PROVIDER:51820 0.0.0.0/0 "Address = 10.64.0.$1" "PostUp = $post_up" >/etc/wireguard/wg0.conf
if wg-quick up wg0; then ready 'with a tunnel'; fi

# Its emergency stop.
ip route del default
ready 'without a tunnel'
