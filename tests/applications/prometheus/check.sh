#!/bin/sh
query() {
    timeout 5 promtool query instant "http://$HOST:9090" "$1" | tee answer
}

case $1 in
write)
    # Prometheus does the writing: it must have just scraped all three replicas.
    query 'count(timestamp(node_uname_info) > time() - 3)'
    grep -q '=> 3 ' answer
    ;;
read)
    query 'max_over_time(up[1h])'
    grep -q '=> 1 ' answer
    ;;
esac
