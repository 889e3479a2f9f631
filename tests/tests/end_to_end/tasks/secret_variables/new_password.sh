#!/bin/sh
# Runs the procedure of the guide, which is in $KNOWN/procedure.sh.
set -eu
# shellcheck source=tests/tests/end_to_end/tasks/secret_variables/checks.sh
. "$(dirname "$0")/checks.sh"

cache=$(containers shop_cache)
sh -eu "$KNOWN/procedure.sh"
sops decrypt production.env | sed -n 's/^DB_PASSWORD=//p' | tr -d "'\n" >"$KNOWN/NEW_DB_PASSWORD"

eventually answers 'first first'
accepts NEW_DB_PASSWORD
! accepts DB_PASSWORD || fail 'the database still accepts the former password'
# This waits for the updates, too.
weft stack deploy shop

before=$(containers shop_)
weft stack deploy --secret-env-file production.env shop
same 'containers after a deployment with the file' "$before" "$(containers shop_)"

# The first release had the former password. The label gives the rollback something else to undo.
weft service update --label-add later=1 shop_app
weft stack rollback shop 1
eventually answers 'first first'
same 'the container that does not use the password' "$cache" "$(containers shop_cache)"
