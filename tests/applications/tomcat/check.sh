#!/bin/sh
case $1 in
write) curl -fsS -m 5 -d "note=$KEY" "http://$HOST:8082/" ;;
read) curl -fsS -m 5 "http://$HOST:8082/" | grep -x "$KEY" ;;
esac
