#!/bin/sh
# Runs a command as a user, like the gosu of official images.
user=$1
shift
HOME=$(getent passwd "$user" | cut -d: -f6) exec setpriv --reuid "$user" --regid "$user" --init-groups "$@"
