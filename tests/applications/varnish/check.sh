#!/bin/sh
set -e
page() { curl -fsS -m 5 "http://$HOST:8088/page"; }

before=$(page)
[ "$(page)" = "$before" ]
if [ "$1" = write ]; then
    curl -sS -m 5 -d '' "http://$HOST:8088/edit" | grep '<title>' >&2
    after=$(page)
    [ "$after" != "$before" ]
fi
