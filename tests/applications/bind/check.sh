#!/bin/sh
case $1 in
write)
    printf '%s\n' "server $HOST" 'zone example.test' "add $KEY.example.test 60 TXT $KEY" send |
        nsupdate -t 5 -y hmac-sha256:update:ZXhhbXBsZQ==
    ;;
read)
    for transport in +notcp +tcp; do
        dig "@$HOST" $transport +short +tries=1 +time=2 "$KEY.example.test" TXT | grep -x "\"$KEY\""
    done
    ;;
esac
