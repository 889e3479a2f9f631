#!/bin/sh
# Every consumer gets the bytes of a value that looks like syntax.
set -eu
# shellcheck source=tests/tests/end_to_end/tasks/secret_variables/checks.sh
. "$(dirname "$0")/checks.sh"

for key in entrypoint command environment env_file secret healthcheck script; do
    eventually recorded ODD $key
done

# shellcheck disable=SC2016 # the task expands it
print='printf %s "$IN_ENVIRONMENT"'
weft exec shop_recorder -- sh -c "$print" | cmp - "$KNOWN/ODD"
weft run --like shop_recorder --entrypoint sh -- -c "$print" | cmp - "$KNOWN/ODD"

mkdir "$KNOWN/backups"
weft backup target add disk "dir://$KNOWN/backups"
eventually weft volume backup shop_records
recorded ODD dump
