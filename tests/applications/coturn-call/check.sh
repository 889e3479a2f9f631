#!/bin/sh
# A write is a call between two clients, at the one address that the relay announces.
case $1 in
write) timeout 25 turnutils_uclient -y -c -n 5 -p 3480 -u alice -w example "$FIRST_HOST" | grep "Total lost packets 0 " ;;
read) timeout 5 turnutils_stunclient -p 3480 "$FIRST_HOST" | grep "reflexive addr" ;;
esac
