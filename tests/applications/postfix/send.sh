#!/bin/sh
# A contact form, which relays its mail through Postfix.
printf 'Content-Type: text/plain\r\n\r\n'
printf 'Subject: %s\r\n\r\nHello\r\n' "$QUERY_STRING" |
    curl -sS -m 4 -T - --mail-from form@example.test --mail-rcpt "$QUERY_STRING@example.test" smtp://postfix 2>&1 &&
    echo sent
