#!/bin/sh
query() {
    timeout 5 influx -host "$HOST" -database app -execute "$1"
}

case $1 in
write)
    query 'CREATE DATABASE app'
    query "INSERT notes,step=$KEY value=1"
    ;;
read) query 'SELECT * FROM notes' | grep -w "$KEY" ;;
esac
