#!/bin/sh
# Redirections name addresses inside the network, so a client outside asks each member.
ask() {
    for port in 7001 7002 7003; do
        timeout 3 redis-cli -h "$HOST" -p "$port" "$@"
    done
}

if [ "$(ask cluster info | grep -c cluster_state:ok)" != 3 ]; then
    ask cluster nodes
    exit 1
fi
case $1 in
write) ask set "$KEY" "$KEY" | grep -x OK ;;
read) ask get "$KEY" | grep -x "$KEY" ;;
esac
