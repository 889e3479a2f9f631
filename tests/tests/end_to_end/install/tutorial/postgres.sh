#!/bin/sh
# Starts PostgreSQL as the official image does: clients on the network need the password, local ones do not.
set -eu
if [ "$(busybox id -u)" = 0 ]; then
    busybox mkdir -p "$PGDATA" /var/run/postgresql
    busybox chown postgres "$PGDATA" /var/run/postgresql
    exec setpriv --reuid postgres --regid 70 --clear-groups "$0"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb -U postgres -A trust --pwfile "$POSTGRES_PASSWORD_FILE" --locale C --no-sync
    echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
fi
# The official image's stop signal is SIGINT, which "docker import" cannot set.
postgres -c 'listen_addresses=*' &
trap 'kill -INT $!; wait $!; exit' TERM
wait $!
