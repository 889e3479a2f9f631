#!/bin/sh
case $1 in
write) timeout 5 redis-cli -e -h "$HOST" set "$KEY" "$KEY" ;;
read) timeout 5 redis-cli -h "$HOST" -p 6380 get "$KEY" | grep -x "$KEY" ;;
esac
