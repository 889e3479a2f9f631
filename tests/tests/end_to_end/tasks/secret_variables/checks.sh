# What the steps share. They run in a project's folder on a laptop, and get these variables:
#   KNOWN       a directory for the values that only the test knows, which is never searched
#   SEEN        a directory for all that Weft has shown
#   N1_LOG      the log of the manager's daemon, and N2_LOG that of the worker's
#   NODE        the address of a node
#   ENGINE      the socket of the worker's engine, and N2_DOCKER the one on which its daemon serves Docker's API
#   PLAIN       the value of a variable that is not secret
# A step prints no secret value unless it fails, since its output is searched too.
# shellcheck shell=sh

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

# refused COMMAND...: the command must exit with 1, which a wrong option or a missing program does not.
refused() {
    code=0
    "$@" || code=$?
    [ "$code" = 1 ] || fail "exit code $code instead of a refusal: $*"
}

# eventually COMMAND...: repeats it for up to a minute and a half.
eventually() {
    deadline=$(($(date +%s) + 90))
    until "$@"; do
        [ "$(date +%s)" -lt "$deadline" ] || fail "timed out: $*"
        sleep 0.2
    done
}

# same WHAT EXPECTED ACTUAL
same() {
    [ "$2" = "$3" ] || fail "$1: expected
$2
but got
$3"
}

# invent NAME: makes a random value, and `known NAME` prints it.
invent() { openssl rand -hex 16 | tr -d '\n' >"$KNOWN/$1"; }
known() { cat "$KNOWN/$1"; }

# encrypt FILE: writes its input there, encrypted for the laptop's key.
encrypt() { sops encrypt --age "$(cat "$SOPS_AGE_SSH_PRIVATE_KEY_FILE.pub")" --filename-override plain.env >"$1"; }

# containers PREFIX...: prints the names and IDs of the running containers of these services.
containers() {
    for prefix; do
        docker -H "unix://$ENGINE" ps --no-trunc --format '{{.Names}} {{.ID}}' | sort | grep "^$prefix" ||
            echo "no container of $prefix at $(date +%s%N)"
    done
}

# answers TEXT: checks what the application has in PostgreSQL and in Redis.
answers() { [ "$(curl -sS -m 10 "http://$NODE:8080/cgi-bin/page")" = "$1" ]; }

# accepts NAME: checks that PostgreSQL accepts a known value as the password.
# shellcheck disable=SC2016 # the task expands it
accepts() { weft exec -i shop_app -- sh -c 'PGPASSWORD=$(cat) psql -w -h db -U app -c ""' <"$KNOWN/$1"; }

# recorded NAME PLACE...: checks that the recorder got the bytes of a known value in these places.
recorded() {
    value=$1
    shift
    for place; do
        weft exec shop_recorder -- cat "/tmp/$place" | cmp - "$KNOWN/$value" || { echo "in $place" && return 1; }
    done
}

# in_base64 TEXT PADDING: prints the part of its encoding after that padding which no neighboring byte changes.
in_base64() { printf %s "$2$1" | base64 -w 0 | sed 's/^....//; s/....$//'; }

# search TEXT PATH...: prints the files that have the text, as it is or in base64 at any alignment.
search() {
    text=$1
    shift
    grep -rlF -e "$text" -e "$(in_base64 "$text" '')" -e "$(in_base64 "$text" 1)" -e "$(in_base64 "$text" 12)" "$@" ||
        [ $? = 1 ] || fail "cannot search $*"
}

# hidden NAME PATH...: no file there may have the known value.
hidden() {
    value=$1
    shift
    files=$(search "$(known "$value")" "$@")
    [ -z "$files" ] || fail "$value is shown in
$files"
}

# shown TEXT FILE...: each file must have the text. Without such a control, a search would pass on error messages.
shown() {
    wanted=$1
    shift
    for file; do
        [ -n "$(search "$wanted" "$file")" ] || fail "$wanted is not in $file: $(head -c 2000 "$file")"
    done
}
