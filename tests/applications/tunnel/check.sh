#!/bin/sh
TUNNEL=' 192\.168\.254\.'

# Prints a log of outside.sh, from the last request for /forget.
requests() {
    curl -fsS -m 5 "http://$SPARE_HOST:8093/logs/requests" | tac | sed '/ \/forget$/,$d' | tac
}

queries() {
    curl -fsS -m 5 "http://$SPARE_HOST:8093/logs/queries" | grep 'query\[' | tac | sed '/ forget\.test /,$d' | tac
}

case $1 in
write) curl -fsS -m 5 -X PUT -d "$KEY" "http://$HOST:8092/records/$KEY" ;;
read)
    curl -fsS -m 5 "http://$HOST:8092/records/$KEY" | grep -x "$KEY"
    curl -fsS -m 5 "http://$HOST:8092/$KEY" | grep "office /$KEY"
    # The downloader works, and nothing has ever gone around the tunnel.
    now=$(date +%s)
    last=$(requests | grep /download | tail -1 | cut -d. -f1)
    [ $((now - last)) -le 2 ]
    last=$(queries | grep example.test | tail -1 | cut -c1-15)
    [ $((now - $(date -d "${last:?}" +%s))) -le 3 ]
    if { requests && queries; } | grep -v "$TUNNEL"; then exit 1; fi
    ;;
last-leak) requests | grep -v "$TUNNEL" | tail -1 | cut -d' ' -f1 ;;
forget)
    curl -fsS -m 5 "http://$SPARE_HOST:8093/forget"
    nslookup -type=a forget.test "$SPARE_HOST"
    ;;
esac
