#!/bin/sh
case $1 in
write) echo "$KEY" | curl -fsS -m 20 -F file=@- "http://$HOST:8889/$KEY" ;;
read) curl -fsS -m 5 "http://$HOST:8889/$KEY" | grep -x "$KEY" ;;
esac
