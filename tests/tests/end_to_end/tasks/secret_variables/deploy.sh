#!/bin/sh
# An unchanged application gets its passwords from an encrypted file, and stores a row.
set -eu
# shellcheck source=tests/tests/end_to_end/tasks/secret_variables/checks.sh
. "$(dirname "$0")/checks.sh"

for name in DB_PASSWORD CACHE_PASSWORD ODD_PART; do invent $name; done
# The bytes that the program must get, and how an env file spells them.
{
    known ODD_PART
    cat <<'END'
 $HOME $$ ${PLAIN} "double"  'single' back\slash # é
{{.Node.ID}} {{ ${secret:shop_DB_PASSWORD}
END
} >"$KNOWN/ODD"
spelling=$(sed 's/[\\$"]/\\&/g; s/$/\\n/' "$KNOWN/ODD" | tr -d '\n')

ssh-keygen -q -t ed25519 -N '' -C '' -f "$SOPS_AGE_SSH_PRIVATE_KEY_FILE"
printf '%s\n' "DB_PASSWORD=$(known DB_PASSWORD)" "CACHE_PASSWORD='$(known CACHE_PASSWORD)'" "ODD=\"$spelling\"" |
    encrypt production.env

# With this limit the client can write to no file, not even to one that it removes again.
(ulimit -f 0 && weft stack deploy --secret-env-file production.env shop 2>&1 && echo deployed) | tee "$SEEN/deployment"
same 'the end of the deployment' deployed "$(tail -n 1 "$SEEN/deployment")"

write() { curl -sS -m 10 "http://$NODE:8080/cgi-bin/page?first" && answers 'first first'; }
eventually write

# Both servers ask for their passwords, or else the row would prove nothing.
weft exec shop_app -- sh -c '! psql -w postgres://app:wrong@db/app -c ""'
weft exec shop_cache -- redis-cli get note | grep NOAUTH
accepts DB_PASSWORD
