#!/bin/sh
note() {
    curl -fsS -m 5 -H 'Authorization: token example' "http://$HOST:8888/api/contents/work/$KEY.txt" "$@"
}

case $1 in
write) note -X PUT --json "{\"type\": \"file\", \"format\": \"text\", \"content\": \"note-$KEY\"}" ;;
read) note | grep "note-$KEY" ;;
esac
