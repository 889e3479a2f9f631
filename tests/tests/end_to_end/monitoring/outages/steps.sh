#!/bin/sh
# The commands of table.txt. They run outside of the cluster, in an empty directory for each row.
HOST=$IT.example.com

weft() { "$WEFT" "$@"; }

# service SCRIPT [OPTION...]: creates the row's service, on the node $ON. Its tasks have the directory as /row.
service() {
    script=$1
    shift
    weft service create -d --name "$IT" --constraint "node.hostname==${ON:-n1}" --stop-grace-period 1s \
        --mount "type=bind,source=$PWD,target=/row" "$@" -- sh -c "echo >>/row/starts; $script"
}
job() { service "$@" --mode replicated-job --schedule '* * * * *'; }
routed() { service "$@" --label "weft.http.host=$HOST" --label "weft.http.port=${PORT:-80}"; }

# site SCRIPT [OPTION...]: a routed service that responds with the status that the script prints.
site() {
    cat >respond <<END
read -r _ path _ || exit
while read -r line && [ \${#line} -gt 1 ]; do :; done
printf 'HTTP/1.1 %s X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n' "\$($1)"
END
    shift
    routed "[ -z \"\$BROKEN\" ] && exec busybox nc -ll -p 80 -e sh /row/respond" "$@"
}

# deploy SCRIPT: releases a stack with one service.
deploy() {
    cat >stack.yaml <<END
services:
  app: {image: 'box:1', pull_policy: never, command: [sh, -c, '$1'], stop_grace_period: 1s}
END
    weft stack deploy -c stack.yaml "$IT"
}

# database: a service that keeps writing to the row's volume.
database() { service 'while date >/data/file; do sleep 10; done' --mount "source=$IT,target=/data"; }
# Other rows share the cluster, and their volumes must not depend on this target.
target() {
    mkdir target && weft backup target add "$IT" "dir://$PWD/target" && weft backup target update "$IT" --default=false
}
label() { weft volume update "$IT" --label-add "$@"; }

# certificate NAME SECONDS: a secret with a certificate of 90 days, of which so many seconds are left.
certificate() {
    faketime -f "-$((90 * 86400 - $2))" openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 \
        -subj "/CN=$1" -addext "subjectAltName=DNS:$1" -keyout key -out cert
    cat cert key | weft secret create "$IT" -
}

# small_disk: moves the state of the row's node to a file system that `fill_disk` can fill.
small_disk() {
    cp -a "$NODE_STATE" saved
    mount -t tmpfs -o size=16m tmpfs "$NODE_STATE"
    cp -a saved/. "$NODE_STATE"
}
fill_disk() { ! head -c 17M /dev/zero >"$NODE_STATE/filler"; }

request() { curl -s -m 5 -o /dev/null -w '%{http_code}' --connect-to "::$ROUTER:" "$@"; }
# responds PATTERN [PATH]: the status matches; 000 is no response.
responds() { request "http://$HOST/${2:-}" | grep -x "$1"; }
https() { request --cacert cert "https://$HOST/"; }
# visitors SECONDS: from now on, the route gets a request at this interval.
visitors() { while sleep "$1"; do request "http://$HOST/" || true; done >/dev/null & }

started() { [ "$(wc -l <starts)" -ge "$1" ]; }
# tasks STATE [COUNT]: at least so many tasks are in this state.
tasks() { [ "$(weft service ps "$IT" --format json | grep -c "\"state\": *\"$1\"")" -ge "${2:-1}" ]; }
update_is() { weft service inspect "$IT" | grep "\"state\": *\"$1\""; }
has_docker() { weft node inspect "$IT" | grep '"container"'; }
