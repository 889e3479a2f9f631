#!/bin/sh
# Runs the checker of `make applications`, `make move-in` or `make vpn-judge` with Docker Compose, on the Docker that
# ENGINE names as for `make engines`.
# Usage: test-applications.sh CHECKER [OPTION...]
set -eu
scripts=$(dirname "$0")

case ${ENGINE:-} in
'') ;;
docker-?*)
    PATH=$("$scripts/fetch-engine.sh" "${ENGINE%-containerd}"):$PATH
    [ "$ENGINE" = "${ENGINE%-containerd}" ] || export WEFT_DOCKERD_FLAGS=--feature=containerd-snapshotter=true
    ;;
*)
    echo "test-applications: unknown engine \"$ENGINE\": expected docker-trixie, docker-sid or docker-sid-containerd" >&2
    exit 1
    ;;
esac
compose=$("$scripts/fetch-conda.sh" docker-compose)
exec "$@" --compose "$compose"
