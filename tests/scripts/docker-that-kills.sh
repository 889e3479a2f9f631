#!/bin/sh
# Stands in for `docker` in the first directory of PATH, and kills its caller at each step of a move from Compose: once
# before each call that changes something, and KILL_AFTER seconds after a container was changed, unless another such call
# follows. The directory KILLS holds its state. The file `reason` there says why it has killed.
set -eu
PATH=${PATH#*:}
caller=$PPID

case " $* " in
*" volume create "* | *" volume rm "* | *" update "* | *" stop "*)
    echo $$ >"$KILLS/last-call"
    if ! grep -qsxF -- "$*" "$KILLS/seen"; then
        printf '%s\n' "$*" >>"$KILLS/seen"
        printf 'before docker %s\n' "$*" >"$KILLS/reason"
        kill -KILL "$caller"
        exit 1
    fi
    ;;
esac
docker "$@"
case " $* " in
*" update "* | *" stop "*)
    [ -n "${KILL_AFTER:-}" ] || exit 0
    (
        sleep "$KILL_AFTER"
        # The checker removes the file once the caller has ended, whose ID may then be another's.
        [ "$(cat "$KILLS/last-call")" = $$ ] || exit 0
        echo timer >"$KILLS/reason"
        kill -KILL "$caller"
    ) >/dev/null 2>&1 &
    ;;
esac
