#!/bin/sh
api=http://$HOST:8448/_matrix/client/v3

case $1 in
write)
    account='{"username": "'"$KEY"'", "password": "example", "auth": {"type": "m.login.dummy"}}'
    curl -sS -m 20 -d "$account" "$api/register" | grep -E "@$KEY:|M_USER_IN_USE"
    ;;
read) curl -fsS -m 5 "$api/profile/@$KEY:example.test" | grep "$KEY" ;;
esac
