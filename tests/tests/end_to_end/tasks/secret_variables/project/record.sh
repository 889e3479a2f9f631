#!/bin/sh
# Saves its two arguments, its variables and its secret, each in a file with the name of the Compose key.
set -eu
cd /tmp
printf %s "$1" >entrypoint
printf %s "$2" >./command
printf %s "$IN_ENVIRONMENT" >environment
printf %s "$IN_ENV_FILE" >env_file
cat /run/secrets/odd >secret
# An empty volume is not backed up.
date >/data/started
exec sleep infinity
