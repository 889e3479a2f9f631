#!/bin/sh
# A write allocates relay addresses, for which the server opens ports of its range. Relaying is not checked.
case $1 in
write) timeout 5 stdbuf -oL turnutils_uclient -v -y -c -n 1 -u alice -w example "$HOST" | grep "Received relay addr" ;;
read) timeout 5 turnutils_stunclient "$HOST" | grep "reflexive addr" ;;
esac
