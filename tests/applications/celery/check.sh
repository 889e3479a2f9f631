#!/bin/sh
case $1 in
write) curl -fsS -m 5 -X POST "http://$HOST:8085/jobs/$KEY" ;;
read) curl -fsS -m 5 "http://$HOST:8085/jobs/$KEY" | grep "Hello, $KEY" ;;
esac
