#!/bin/sh
for name in wiki wiki.corp.test; do
    curl -fsS -m 5 --proxy "socks5h://user:example@$HOST" "http://$name/$KEY" | grep "wiki /$KEY"
done
