#!/bin/sh
# Removes the firewall and the tunnel's routes.
set -eu
nft delete table inet firewall
ip route del 0.0.0.0/1
ip route del 128.0.0.0/1
