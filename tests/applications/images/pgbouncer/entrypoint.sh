#!/bin/sh
# Takes the variables of edoburu/pgbouncer.
set -eu
echo "\"$DB_USER\" \"$DB_PASSWORD\"" >/tmp/userlist.txt
cat >/tmp/pgbouncer.ini <<INI
[databases]
* = host=$DB_HOST port=${DB_PORT:-5432}
[pgbouncer]
listen_addr = 0.0.0.0
listen_port = 5432
unix_socket_dir =
auth_file = /tmp/userlist.txt
auth_type = $AUTH_TYPE
pool_mode = $POOL_MODE
server_login_retry = ${SERVER_LOGIN_RETRY:-15}
INI
exec "$@"
