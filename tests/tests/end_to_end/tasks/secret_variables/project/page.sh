#!/bin/sh
# Stores the query as a note in PostgreSQL and in Redis, and responds with what both have.
sql() { psql "$DATABASE_URL" -qAtc "$1"; }
redis() { printf 'AUTH %s\r\n%s\r\nQUIT\r\n' "$CACHE_PASSWORD" "$1" | busybox nc cache 6379 | tr -d '\r'; }

echo
if [ -n "$QUERY_STRING" ]; then
    sql "create table if not exists notes (note text primary key); insert into notes values ('$QUERY_STRING')"
    redis "SET note $QUERY_STRING" >/dev/null
fi
echo "$(sql 'select note from notes') $(redis 'GET note' | sed -n 3p)"
