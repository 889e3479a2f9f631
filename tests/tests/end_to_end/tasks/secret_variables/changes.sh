#!/bin/sh
# Only a changed value replaces containers, and a rollback brings the earlier one back.
set -eu
# shellcheck source=tests/tests/end_to_end/tasks/secret_variables/checks.sh
. "$(dirname "$0")/checks.sh"

before=$(containers shop_)
weft stack deploy --secret-env-file production.env shop
same 'containers after a second deployment' "$before" "$(containers shop_)"

# A colleague has neither the values nor the key.
SOPS_AGE_SSH_PRIVATE_KEY_FILE='' weft stack deploy shop
same 'containers after a deployment without the values' "$before" "$(containers shop_)"

DB_PASSWORD=$(known DB_PASSWORD) weft stack deploy --secret-env DB_PASSWORD shop
same 'containers after the same value from the environment' "$before" "$(containers shop_)"

# The label is also the control for the search of events, which show only what changes.
weft docker service update --quiet --label-add "note=$PLAIN" shop_recorder
same "containers after an update with Docker's CLI" "$before" "$(containers shop_)"

others=$(containers shop_app shop_cache shop_db)
invent CHANGED
ODD=$(known CHANGED) weft stack deploy --secret-env ODD shop
eventually recorded CHANGED entrypoint command environment env_file secret
weft stack rollback shop
eventually recorded ODD entrypoint command environment env_file secret

recorder=$(containers shop_recorder)
weft stack deploy shop
same 'the container that was rolled back, after a deployment' "$recorder" "$(containers shop_recorder)"
same 'containers that do not use the changed value' "$others" "$(containers shop_app shop_cache shop_db)"
answers 'first first'
