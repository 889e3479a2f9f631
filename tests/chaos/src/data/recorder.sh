#!/bin/sh
# Appends a numbered record five times a second, and for most of a second after SIGTERM, so that a
# successor that starts too early writes between its records.
read -r uuid </proc/sys/kernel/random/uuid
number=0
last=
trap 'last=${last:-$((number + 4))}' TERM
until [ -n "$last" ] && [ "$number" -ge "$last" ]; do
    number=$((number + 1))
    echo "$DATA $SLOT $REVISION $WEFT_TASK_ID ${uuid%%-*} $number" >>/data/records
    sleep 0.2
done
