#!/bin/sh
# Not even an admin is shown a secret value, after all the other steps.
set -eu
# shellcheck source=tests/tests/end_to_end/tasks/secret_variables/checks.sh
. "$(dirname "$0")/checks.sh"

# An engine's error quotes the name of a program that it cannot find.
cat >broken.yaml <<'END'
services:
  web:
    image: apps.test/redis:1
    pull_policy: never
    entrypoint: ["/missing/${PROGRAM}"]
    restart: "no"
END
invent PROGRAM
PROGRAM=$(known PROGRAM) refused weft stack deploy -c broken.yaml --secret-env PROGRAM broken
weft stack ps --no-trunc broken

sh "$(dirname "$0")/look.sh" ada shop
# Only on a node does Docker's API reach containers.
on_node() { curl -sS -m 30 --unix-socket "$N2_DOCKER" "http://docker/$1" >>"$SEEN/node-containers"; }
on_node 'containers/json?all=1'
on_node "events?since=1&until=$(date +%s)"
for container in $(docker -H "unix://$ENGINE" ps -aq); do
    on_node "containers/$container/json"
    on_node "containers/$container/top"
done
cp "$N1_LOG" "$SEEN/n1.log"
cp "$N2_LOG" "$SEEN/n2.log"
echo "GREETING=$PLAIN" >"$TMPDIR/control"

cd "$SEEN/ada-shop"
shown "$PLAIN" inspections events docker-services docker-tasks docker-configs console-services
shown "$PLAIN" "$SEEN/node-containers" "$HOME"
for padding in '' 1 12; do
    grep -qF "$(in_base64 "$PLAIN" "$padding")" docker-configs || fail "no control in base64 after \"$padding\""
done
shown shop_app listings audit docker-listings docker-events console-pages console-live "$SEEN/n2.log"
shown shop_DB_PASSWORD secrets docker-secrets
shown shop_recorder history
# shellcheck disable=SC2016 # a reference
shown 'postgres://app:${secret:shop_DB_PASSWORD}@db/app' inspections docker-services

for value in DB_PASSWORD NEW_DB_PASSWORD CACHE_PASSWORD ODD_PART CHANGED REFUSED API_KEY NEXT_API_KEY PROGRAM; do
    # It is missing if its step has failed, which is reported already.
    [ ! -s "$KNOWN/$value" ] || hidden $value "$SEEN" "$HOME"
done
