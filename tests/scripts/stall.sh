#!/bin/sh
# Runs a command while the whole machine stalls for a second now and then, as busy hosts make virtual machines do:
# stall.sh COMMAND... Called by `make test-stalled`.
#
# A real-time loop takes each core. Signals would not do: tests stop and continue processes themselves.
set -eu

chrt --fifo 99 true || {
    echo "stall: real-time priority needs root" >&2
    exit 1
}

stall_forever() {
    while sleep "$(shuf -n 1 -i 10-30)"; do
        # shellcheck disable=SC2016 # the inner shell expands them
        chrt --fifo 99 sh -c 'for core in $(seq 0 $(($(nproc) - 1))); do
            timeout 1 taskset -c "$core" chrt --fifo 98 sh -c "while :; do :; done" &
        done; wait'
    done
}

stall_forever &
staller=$!
trap 'kill "$staller"' EXIT
trap 'exit 1' INT TERM HUP
"$@"
