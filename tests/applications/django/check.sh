#!/bin/sh
case $1 in
write) echo "$KEY" | curl -fsS -m 5 -F 'avatar=@-;filename=avatar' "http://$HOST:8000/users/$KEY" ;;
read) curl -fsSL -m 5 "http://$HOST:8000/users/$KEY" | grep -x "$KEY" ;;
esac
