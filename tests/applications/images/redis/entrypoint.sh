#!/bin/sh
# The official image is compiled without the protected mode.
set -eu
[ "$1" = redis-server ] || exec "$@"
chown -R redis .
exec gosu redis "$@" --protected-mode no
