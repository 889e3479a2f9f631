#!/bin/sh
# Saves all that a user is shown about a stack, in a file for each interface below $SEEN/USER-STACK.
# Usage: look.sh USER STACK. A refusal is saved like any other answer, so the caller checks what it expects.
set -u
export WEFT_CONTEXT="$1"
stack=$2
out=$SEEN/$1-$2
mkdir "$out" || exit

# save FILE COMMAND...
save() {
    file=$1
    shift
    "$@" >>"$out/$file" 2>&1
}

services=$(weft stack services --format '{{.Name}}' "$stack") || exit
tasks=$(weft stack ps -q --no-trunc "$stack") || exit
containers=$(docker -H "unix://$ENGINE" ps -aq --no-trunc --filter "name=${stack}_") || exit
secrets=$(weft --context ada secret ls -q) || exit
configs=$(weft --context ada config ls -q) || exit

# shellcheck disable=SC2086 # lists of names
{
    for format in table json; do
        for listing in 'service ls' "service ps $services" 'stack ls' "stack services $stack" "stack ps $stack" \
            'node ps n2' 'secret ls' 'config ls' 'volume ls'; do
            save listings weft $listing --no-trunc --format $format
        done
        save inspections weft service inspect --format $format $services
        save secrets weft secret inspect --format $format $secrets
        save configs weft config inspect --format $format $configs
        save events weft events --since 1h --until 0s --format $format
        save history weft stack history --no-trunc --format $format "$stack"
        save history weft stack diff --no-trunc --format $format "$stack" 1
        save audit weft audit --limit 0 --format $format
        save problems weft status --format $format
        save problems weft problem history --format $format
    done
    save history weft stack rollback --dry-run "$stack" 1
    save listings weft top

    save docker-services weft docker service inspect $services
    save docker-services weft docker service inspect --pretty $services
    save docker-tasks weft docker inspect --type task $tasks
    save docker-listings weft docker service ps --no-trunc $services
    save docker-secrets weft docker secret inspect $secrets
    save docker-configs weft docker config inspect $configs
    save docker-events weft docker events --since 1h --until 0s --format '{{json .}}'
}

weft docker --listen "$KNOWN/docker.sock" >"$out/docker-server" 2>&1 &
docker=$!
weft console >"$out/console-server" 2>&1 &
console=$!
trap 'kill $docker $console; wait; rm -f "$KNOWN/docker.sock"' EXIT
# shellcheck source=tests/tests/end_to_end/tasks/secret_variables/checks.sh
. "$(dirname "$0")/checks.sh"

# Docker's CLI prints only the fields that it knows.
request() { curl -sS -m 30 --unix-socket "$KNOWN/docker.sock" "http://docker/$1"; }
eventually request _ping >/dev/null 2>&1
save docker-services request services
save docker-tasks request tasks
save docker-containers request 'containers/json?all=1'
for container in $containers; do
    save docker-containers request "containers/$container/json"
    save docker-containers request "containers/$container/top"
done

eventually grep -q '/#sign-in=' "$out/console-server"
link=$(grep -o -m 1 'http://.*/#sign-in=[^ ]*' "$out/console-server")
site=${link%%/#*}
page() {
    path=$1
    shift
    curl -sSN -m 30 -H "origin: $site" -b "$KNOWN/cookies" -c "$KNOWN/cookies" "$site/api/$path" "$@"
}
page sign-in --fail -d "${link#*#sign-in=}" >/dev/null || exit
for service in $services; do
    save console-services page "services/$service/spec"
done
for path in "stacks/$stack/releases" "stacks/$stack/releases/1/changes" history audit secrets configs volumes routes; do
    save console-pages page "$path"
done
# The stream stays open. Its first message has the whole state.
live() {
    save console-live page live -m 2
    grep -q "${stack}_" "$out/console-live"
}
eventually live
