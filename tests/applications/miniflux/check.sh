#!/bin/sh
categories() {
    curl -fsS -m 5 -u admin:test123 "http://$HOST:8081/v1/categories" "$@"
}

case $1 in
write) categories | grep "\"$KEY\"" || categories --json "{\"title\": \"$KEY\"}" ;;
read) categories | grep "\"$KEY\"" ;;
esac
