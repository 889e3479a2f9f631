#!/bin/sh
# Implements the part of Miniflux that the tutorial uses: its settings, /healthcheck and /v1/categories.
set -eu
export PGCONNECT_TIMEOUT=2

sql() {
    psql "$(busybox cat "$DATABASE_URL_FILE")" -qAt -c "$1"
}

respond() {
    printf 'HTTP/1.1 %s\r\nContent-Length: %s\r\nConnection: close\r\n\r\n%s' "$1" "${#2}" "$2"
}

# Handles one request on standard input and output.
handle() {
    read -r method path _ || exit 0
    length=0 credentials=
    while IFS=" $(printf '\r')" read -r name value extra _ && [ -n "$name" ]; do
        case $name in
        [Cc]ontent-[Ll]ength:) length=$value ;;
        [Aa]uthorization:) credentials=$(echo "$extra" | busybox base64 -d) ;;
        esac
    done
    body=$(busybox head -c "$length")
    if [ "$path" = /healthcheck ]; then
        result=$(sql "select 'OK'")
        respond '200 OK' "$result"
    elif [ "$credentials" != "$ADMIN_USERNAME:$(busybox cat "$ADMIN_PASSWORD_FILE")" ]; then
        respond '401 Unauthorized' ''
    elif [ "$method $path" = 'POST /v1/categories' ]; then
        result=$(sql "insert into categories (title) values ('$body'::json->>'title') returning to_json(categories)")
        respond '201 Created' "$result"
    elif [ "$method $path" = 'GET /v1/categories' ]; then
        result=$(sql 'select to_json(array_agg(categories order by title)) from categories')
        respond '200 OK' "$result"
    else
        respond '404 Not Found' ''
    fi
}

if [ "${1-}" = handle ]; then
    handle
    exit
fi

# Like Miniflux, exits if the database is unreachable at startup.
[ "$RUN_MIGRATIONS$CREATE_ADMIN" = 11 ]
sql "create table if not exists categories
         (id serial, title text, user_id int default 1, hide_globally bool default false);
     insert into categories (title) select 'All' where not exists (select from categories)"
trap 'exit 0' TERM
busybox nc -ll -p 8080 -e "$0" handle &
wait
