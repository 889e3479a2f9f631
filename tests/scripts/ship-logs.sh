#!/bin/sh
# Deploys examples/log-shipping on a test node, and checks what arrives. Called by `make log-shipping`.
# Usage: ship-logs.sh WEFT WEFT_SOCKET DOCKER_SOCKET STATE_DIR
set -eu
cd "$(dirname "$0")/../.."
. deploy/cache.sh

weft=$1
export WEFT_SOCKET="$2" DOCKER_HOST="unix://$3" WEFT_DIR="$4" LOG_HOST=127.0.0.1
DOCKER_DIR=$(docker info --format '{{.DockerRootDir}}')
export DOCKER_DIR

# What the example's Dockerfile installs, without a registry.
cache=${XDG_CACHE_HOME:-/var/cache}/weft/syslog-ng
lock_cache
make_work_dir
if [ ! -e "$cache/image.tar" ]; then
    command -v mmdebstrap >/dev/null || install_packages mmdebstrap
    mmdebstrap --quiet --variant=extract --include=syslog-ng-core,busybox bookworm "$work/image.tar" </dev/null
    mv "$work/image.tar" "$cache"
fi
docker import "$cache/image.tar" log-collector:1
docker run -d --name receiver --network host --log-driver local log-collector:1 \
    /bin/busybox nc -ll -p 5140 -e /bin/busybox awk '{ print >"/dev/stderr"; fflush("/dev/stderr") }'
sed 's/build: .*/pull_policy: never/' examples/log-shipping/compose.yaml >"$work/compose.yaml"
cp examples/log-shipping/syslog-ng.conf "$work"
"$weft" stack deploy -c "$work/compose.yaml" shipping

# received SERVICE: counts its lines that have all fields.
received() {
    task=$("$weft" service ps --format '{{.ID}}' "$1")
    service=$1 stack='"stack":"shop"'
    # Without an image, there is only the service's ID.
    [ "$1" = shop_web ] || service=$("$weft" service inspect --format '{{.ID}}' "$1") stack=
    docker logs receiver 2>&1 | grep -F "\"task\":\"$task" | grep -F "$stack" |
        grep -F "\"service\":\"$service\"" | grep -cF '"message":"a \"line\""' || true
}

# run SERVICE OPTION...: runs a task that prints one line, and waits until that has arrived.
run() {
    "$weft" service create -d --label com.docker.stack.namespace=shop --restart-condition none --name "$@" echo 'a "line"'
    for _ in $(seq 60); do
        [ "$(received "$1")" = 0 ] || return 0
        sleep 1
    done
    "$weft" service logs shipping_collector
    fail "no line of $1 among: $(docker logs receiver 2>&1)"
}

run shop_web --image log-collector:1 --pull never --container-label com.docker.stack.namespace=shop \
    --log-opt labels=com.docker.stack.namespace,com.docker.swarm.service.name,com.docker.swarm.task.id -- /bin/busybox
run shop_job --
"$weft" service update --force shipping_collector
run shop_later --
docker logs receiver
[ "$(docker logs receiver 2>&1 | wc -l)" = 3 ] || fail "a line was sent twice"
