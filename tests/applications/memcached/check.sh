#!/bin/sh
# A cache keeps nothing for later. These keys spread over both servers.
set -- one two three four five six
echo "$KEY" | tee "$@"
timeout 5 memccp --servers "$HOST" "$@"
[ "$(timeout 5 memccat --servers "$HOST" "$@" | grep -c .)" = $# ]
