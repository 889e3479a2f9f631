#!/bin/sh
case $1 in
write) curl -fsS -m 5 -d "text=$KEY" "http://$HOST:8083/notes/$KEY" ;;
read) curl -fsS -m 5 "http://$HOST:8083/notes/$KEY" | grep -x "$KEY" ;;
esac
