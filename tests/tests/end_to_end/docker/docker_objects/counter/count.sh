#!/bin/sh
# Serves one client: a page request counts a visit, and a WebSocket returns the count for each five-letter message.
redis() {
    printf '%s\r\nQUIT\r\n' "$1" | busybox nc db 6379 | busybox head -n 1 | busybox tr -cd 0-9
}
cr=$(printf '\r')
key=
read -r request || exit
while read -r name value && [ "$name" != "$cr" ]; do
    case $name in
    [Ss]ec-[Ww]eb[Ss]ocket-[Kk]ey:) key=${value%"$cr"} ;;
    esac
done
if [ -z "$key" ]; then
    printf 'HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nvisits: %s\nmode: %s\n' "$(redis 'INCR visits')" "$ENVIRONMENT"
    exit
fi
accept=$(printf %s "${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11" | busybox sha1sum | busybox head -c 40 |
    busybox xxd -r -p | busybox base64)
printf 'HTTP/1.1 101 Switching Protocols\r\nupgrade: websocket\r\nconnection: upgrade\r\n'
printf 'sec-websocket-accept: %s\r\n\r\n' "$accept"
while [ "$(busybox head -c 11 | busybox wc -c)" -eq 11 ]; do
    printf '\201\005%05d' "$(redis 'INCRBY visits 0')"
done
