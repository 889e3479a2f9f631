#!/bin/sh
# Usage: app web|worker VERSION FLAW, or app migrate ID SECONDS EXIT_CODE
trap 'exit 143' TERM
say() { echo "$*" >/journal/pipe; }
pause() { sleep "$1" & wait $!; }

if [ "$1" = migrate ]; then
    say "began $2"
    pause "$3"
    say "ended $2"
    exit "$4"
fi

versions="$2 $(cat /run/secrets/key)"
say "$1 $versions"
case "$1 $3" in
"web ExitsAtOnce" | "worker WorkerExitsAtOnce") exit 1 ;;
"web NeverListens" | worker*) ;;
"web ListensOnLoopback") httpd -p 127.0.0.1:80 -h /www ;;
# Without a page, httpd runs cgi-bin/index.cgi.
"web Answers500") httpd -p 80 -h /www ;;
*) echo "answer $versions" >/www/index.html && httpd -p 80 -h /www ;;
esac
case "$1 $3" in
"web ExitsSoon" | "worker WorkerExitsSoon") pause 3 && exit 1 ;;
esac
while pause 1; do say "$1 $versions"; done
