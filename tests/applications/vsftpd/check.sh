#!/bin/sh
case $1 in
write) echo "$KEY" | curl -sS -m 5 -u user:example -T - "ftp://$HOST/$KEY" ;;
read) curl -sS -m 5 -u user:example "ftp://$HOST/$KEY" | grep -x "$KEY" ;;
esac
