#!/bin/sh
# Starts PostgreSQL. All servers log to one file in the volume, each line with the ID of its task.
set -eu
if [ "$(busybox id -u)" = 0 ]; then
    busybox chown postgres /data
    exec setpriv --reuid postgres --regid 70 --clear-groups "$0"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb -U postgres -A trust --locale C --no-sync
    echo 'host all all all trust' >>"$PGDATA/pg_hba.conf"
fi
exec postgres -c 'listen_addresses=*' -c unix_socket_directories= \
    -c "log_line_prefix=task $WEFT_TASK_ID %m " 2>>/data/server.log
