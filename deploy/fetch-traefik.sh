#!/bin/sh
# Prints the path of Traefik 3: the one in PATH, or else one from conda-forge, which it fetches once. Nothing is
# installed. Called by `make traefik-judge`.
set -eu

cache=${XDG_CACHE_HOME:-/var/cache}/weft/traefik
. "$(dirname "$0")/cache.sh"

done_if_there "$(command -v traefik || true)"
done_if_there "$cache/traefik"
command -v micromamba >/dev/null 2>&1 ||
    fail "Traefik comes from conda-forge, which needs micromamba: add either of them to PATH"

lock_cache
done_if_there "$cache/traefik"
make_work_dir
say "fetching Traefik (once)"
micromamba create -q -y -p "$work/conda" --override-channels -c conda-forge traefik=3 </dev/null >&2 ||
    fail "cannot install Traefik from conda-forge"
mv "$work/conda/bin/traefik" "$cache/traefik"
echo "$cache/traefik"
