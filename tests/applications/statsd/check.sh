#!/bin/sh
admin() {
    echo "$1" | nc -w 2 "$HOST" 8126
}

case $1 in
write)
    # It keeps gauges only in memory. One comes from outside, and the application must send its own again.
    admin 'delgauges app.alive'
    bash -c "echo 'outside:1|g' >/dev/udp/$HOST/8125"
    timeout 3 sh -c 'until sh -eu check.sh read; do sleep 0.2; done'
    ;;
read)
    admin gauges | tee gauges
    grep -q outside gauges
    grep -q app.alive gauges
    ;;
esac
