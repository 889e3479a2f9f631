#!/bin/sh
# Like boky/postfix, takes each variable POSTFIX_name as a setting.
set -eu
env | sed -n 's/^POSTFIX_//p' | while read -r setting; do postconf -e "$setting"; done
rm -f /var/spool/postfix/pid/master.pid
exec "$@"
