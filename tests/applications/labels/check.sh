#!/bin/sh
status() {
    curl -s -m 5 -o /dev/null -w '%{http_code}' -H "Host: $1" "http://$HOST/"
}

case $1 in
write)
    curl -fsS -m 5 -u alice:example -H 'Host: notes.test' -X PUT -d "$KEY" "http://$HOST/$KEY"
    [ "$(status notes.test) $(status hidden.test)" = "401 404" ]
    ;;
read) curl -fsS -m 5 -u alice:example -H 'Host: notes.test' "http://$HOST/$KEY" | grep -x "$KEY" ;;
esac
