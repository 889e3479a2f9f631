#!/bin/sh
# Like the official image, creates users and sets up replication on a temporary server without a port.
set -eu
case $1 in -*) set -- mariadbd "$@" ;; esac
[ "$1" = mariadbd ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
    chown -R mysql /var/lib/mysql
    exec gosu mysql "$0" "$@"
fi

statements() {
    echo "SET sql_log_bin = 0; GRANT ALL ON *.* TO root@'%' IDENTIFIED BY '$MARIADB_ROOT_PASSWORD';"
    [ -z "${MARIADB_DATABASE:-}" ] || echo "CREATE DATABASE $MARIADB_DATABASE;
        GRANT ALL ON $MARIADB_DATABASE.* TO $MARIADB_USER@'%' IDENTIFIED BY '$MARIADB_PASSWORD';"
    if [ -n "${MARIADB_MASTER_HOST:-}" ]; then
        echo "CHANGE MASTER TO MASTER_HOST = '$MARIADB_MASTER_HOST', MASTER_USER = '$MARIADB_REPLICATION_USER',
            MASTER_PASSWORD = '$MARIADB_REPLICATION_PASSWORD', MASTER_CONNECT_RETRY = 10;"
    elif [ -n "${MARIADB_REPLICATION_USER:-}" ]; then
        echo "GRANT REPLICATION REPLICA ON *.* TO $MARIADB_REPLICATION_USER@'%'
            IDENTIFIED BY '$MARIADB_REPLICATION_PASSWORD';"
    fi
    echo 'SHUTDOWN;'
}

if [ ! -d /var/lib/mysql/mysql ]; then
    mariadb-install-db --datadir=/var/lib/mysql --rpm --auth-root-authentication-method=normal --skip-test-db
    "$@" --skip-networking --skip-slave-start &
    until mariadb-admin -u root ping >/dev/null 2>&1; do sleep 1; done
    statements | mariadb -u root
    wait
fi
exec "$@"
