#!/bin/sh
# Tells each client where the intranet is.
address=$(getent ahostsv4 intranet | head -1 | cut -d' ' -f1)
printf 'push "%s"\n' "route $address" "setenv-safe INTRANET $address" >"$1"
nft 'add rule ip nat POSTROUTING ip saddr 192.168.255.0/24 masquerade'
