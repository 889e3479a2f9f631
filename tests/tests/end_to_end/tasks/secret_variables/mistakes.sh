#!/bin/sh
# Mistakes fail and change nothing.
set -eu
# shellcheck source=tests/tests/end_to_end/tasks/secret_variables/checks.sh
. "$(dirname "$0")/checks.sh"

state() {
    weft service inspect --format '{{json .Spec}}' shop_app shop_cache shop_db shop_recorder
    weft secret ls --format json
    weft config ls --format json
    weft stack history --format json shop
    containers shop_
}
before=$(state)
changes_nothing() {
    refused "$@"
    same "the cluster after $*" "$before" "$(state)"
}

# Each of these deployments would change a plain value and a secret one.
export PLAIN=another
invent REFUSED
echo "DB_PASSWORD=$(known REFUSED)" | encrypt next.env
weft stack deploy --dry-run --secret-env-file next.env shop

ssh-keygen -q -t ed25519 -N '' -f "$KNOWN/wrong-key"
changes_nothing env SOPS_AGE_SSH_PRIVATE_KEY_FILE="$KNOWN/wrong-key" weft stack deploy --secret-env-file next.env shop

{ echo ADDED_unencrypted=1 && cat next.env; } >altered.env
changes_nothing weft stack deploy --secret-env-file altered.env shop

weft=$(command -v weft)
changes_nothing env PATH="${weft%/*}" weft stack deploy --secret-env-file next.env shop

cat >label.yaml <<'END'
services:
  app:
    labels:
      password: ${DB_PASSWORD}
END
with_label() { weft stack deploy -c compose.yaml -c label.yaml --secret-env-file next.env shop 2>"$SEEN/label"; }
changes_nothing with_label
shown label.yaml:4 "$SEEN/label"

# A plain value for a name that the stack keeps secret.
with_plain_value() { DB_PASSWORD=$(known REFUSED) weft stack deploy shop; }
changes_nothing with_plain_value

printf 'a\0b' >"$KNOWN/with-nul"
changes_nothing weft secret update shop_DB_PASSWORD "$KNOWN/with-nul"
# Linux passes no variable over 128 KiB.
head -c 200000 /dev/zero | tr '\0' x >"$KNOWN/too-large"
changes_nothing weft secret update shop_DB_PASSWORD "$KNOWN/too-large"
