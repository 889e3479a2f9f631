#!/bin/sh
case $1 in
write)
    curl -fsS -m 5 "http://$HOST:8025/cgi-bin/send?$KEY" | tee answer
    grep -qx sent answer
    ;;
read) curl -fsS -m 5 -u "$KEY@example.test:pass" "imap://$HOST/INBOX;UID=1" | grep "Subject: $KEY" ;;
esac
