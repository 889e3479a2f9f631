#!/bin/sh
export PGHOST="$HOST" PGUSER=postgres PGPASSWORD=example PGCONNECT_TIMEOUT=5

case $1 in
write) psql -c "CREATE TABLE IF NOT EXISTS notes (name text); INSERT INTO notes VALUES ('$KEY')" ;;
read) psql -p 5433 -Atc 'SELECT name FROM notes' | grep -x "$KEY" ;;
esac
