#!/bin/sh
case $1 in
write) curl -fsS -m 20 --json '{"label": "'"$KEY"'", "nodes": []}' "http://$HOST:1880/flow" ;;
read) curl -fsS -m 5 "http://$HOST:1880/flows" | grep "\"$KEY\"" ;;
esac
