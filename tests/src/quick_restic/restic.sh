#!/bin/sh
# Runs restic for the machines of a test. `quick_restic.rs` says what differs.
here=${0%/*}
echo "$RESTIC_REPOSITORY $*" 2>/dev/null >>"$here/calls"
case $RESTIC_REPOSITORY in
s3:s3.amazonaws.com/* | s3:https://s3.amazonaws.com/*)
    if [ "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" != "$(cat "$here/credentials")" ]; then
        echo "Fatal: unable to open config file: Stat: Access Denied." >&2
        exit 1
    fi
    RESTIC_REPOSITORY=$here/buckets/${RESTIC_REPOSITORY#*s3.amazonaws.com/}
    ;;
esac
for word; do
    case $word in
    init | backup | tag | forget | prune)
        if [ -e "$here/refuses" ]; then
            echo "Fatal: unable to create lock in backend: permission denied" >&2
            exit 1
        fi
        if [ "$word" = init ] && [ "${RESTIC_REPOSITORY#/}" != "$RESTIC_REPOSITORY" ] &&
            [ ! -e "$RESTIC_REPOSITORY/config" ]; then
            exec python3 -I "$here/init.py"
        fi
        ;;
    esac
done
PATH=${PATH#"$here":} exec restic "$@"
