#!/bin/sh
export PGHOST="$HOST" PGPORT=6433 PGUSER=postgres PGPASSWORD=example

case $1 in
write) timeout 5 psql -c "CREATE TABLE IF NOT EXISTS notes (name text); INSERT INTO notes VALUES ('$KEY')" ;;
read) timeout 5 psql -Atc 'SELECT name FROM notes' | grep -x "$KEY" ;;
esac
