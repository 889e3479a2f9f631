#!/bin/sh
case $1 in
write) timeout 5 mosquitto_pub -h "$HOST" -t "notes/$KEY" -m "$KEY" --qos 1 --retain ;;
read) timeout 5 mosquitto_sub -h "$HOST" -t "notes/$KEY" -C 1 | grep -x "$KEY" ;;
esac
