#!/bin/sh
export ETCDCTL_ENDPOINTS="$HOST:23791,$HOST:23792,$HOST:23793"

case $1 in
write)
    etcdctl endpoint health
    etcdctl put "$KEY" "$KEY"
    ;;
read) etcdctl get --print-value-only "$KEY" | grep -x "$KEY" ;;
esac
