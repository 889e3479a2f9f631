#!/bin/sh
# Takes the variables of the official image.
set -eu
echo "dataDir=/data tickTime=2000 initLimit=5 syncLimit=2 admin.enableServer=false $ZOO_SERVERS" |
    tr ' ' '\n' >/conf/zoo.cfg
[ -f /data/myid ] || echo "$ZOO_MY_ID" >/data/myid
exec "$@"
