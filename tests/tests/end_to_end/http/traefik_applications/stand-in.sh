#!/bin/sh
# Stands in for an application on the ports in its arguments. Responds with the name of its service, the port and the
# head of the request. At the addresses of forward authentication it admits clients that have a session.

if [ "$1" != respond ]; then
    for port; do
        busybox nc -ll -p "$port" -e /stand-in respond "$port" &
    done
    wait
    exit 1
fi

head=
while IFS= read -r line && [ ${#line} -gt 1 ]; do
    head="$head${line%?}
"
done
status='200 OK' headers=
case $head in
'GET /api/auth'* | 'GET /api/verify'* | 'GET /outpost.goauthentik.io/auth/'*)
    case $head in
    *session=valid*) headers="Remote-User: alice@$WEFT_SERVICE_NAME\r\nX-authentik-username: alice\r\n" ;;
    *) status='302 Found' headers="Location: https://login.example.com/$WEFT_SERVICE_NAME\r\n" ;;
    esac
    ;;
esac
body="$WEFT_SERVICE_NAME:$2 got $head"
printf 'HTTP/1.1 %s\r\n%bContent-Length: %s\r\nConnection: close\r\n\r\n%s' "$status" "$headers" ${#body} "$body"
