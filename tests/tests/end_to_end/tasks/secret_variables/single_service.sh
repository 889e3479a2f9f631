#!/bin/sh
# A user of one stack gives a single service that stack's secrets as variables, and no others.
set -eu
# shellcheck source=tests/tests/end_to_end/tasks/secret_variables/checks.sh
. "$(dirname "$0")/checks.sh"

export WEFT_CONTEXT=sam
# gets NAME: checks the variable of the running program.
gets() { weft exec blog_web -- cat /proc/1/environ | grep -qzxF "API_KEY=$(known "$1")"; }

invent API_KEY
weft secret create --label weft.stack=blog blog_key "$KNOWN/API_KEY"
cat >blog.yaml <<'END'
services:
  web:
    image: apps.test/redis:1
    pull_policy: never
    command: [sleep, infinity]
    stop_signal: SIGKILL
    environment:
      TEXT: $${secret:shop_DB_PASSWORD}
    deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
END
weft stack deploy -c blog.yaml blog
weft service update blog_web --env-secret API_KEY=blog_key
gets API_KEY

before=$(containers blog_)
refused weft service update blog_web --env-secret OTHER=shop_DB_PASSWORD
same "containers after a reference to another stack's secret" "$before" "$(containers blog_)"
# shellcheck disable=SC2016 # text that only looks like a reference
same 'the text of a reference' '${secret:shop_DB_PASSWORD}' "$(weft exec blog_web -- printenv TEXT)"

invent NEXT_API_KEY
weft secret update blog_key "$KNOWN/NEXT_API_KEY"
eventually gets NEXT_API_KEY
weft service rollback blog_web
eventually gets API_KEY
