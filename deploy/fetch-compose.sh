#!/bin/sh
# Prints the path of Docker Compose: the one in PATH, or else one from conda-forge, which it fetches once.
# Nothing is installed. Called by `make compose-judge`.
set -eu

cache=${XDG_CACHE_HOME:-/var/cache}/weft/docker-compose
. "$(dirname "$0")/cache.sh"

done_if_there "$(command -v docker-compose || true)"
done_if_there "$cache/docker-compose"
command -v micromamba >/dev/null 2>&1 ||
    fail "Docker Compose comes from conda-forge, which needs micromamba: add either of them to PATH"

lock_cache
done_if_there "$cache/docker-compose"
make_work_dir
say "fetching Docker Compose (once)"
micromamba create -q -y -p "$work/conda" --override-channels -c conda-forge docker-compose=5 </dev/null >&2 ||
    fail "cannot install Docker Compose from conda-forge"
cp -L "$work/conda/bin/docker-compose" "$cache/docker-compose"
echo "$cache/docker-compose"
