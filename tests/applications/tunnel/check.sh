#!/bin/sh
# Only the tunnel leads to the intranet.
case $1 in
write) curl -fsS -m 5 -X PUT -d "$KEY" "http://$HOST:8092/records/$KEY" ;;
read)
    curl -fsS -m 5 "http://$HOST:8092/records/$KEY" | grep -x "$KEY"
    curl -fsS -m 5 "http://$HOST:8092/$KEY" | grep "intranet /$KEY"
    ;;
esac
