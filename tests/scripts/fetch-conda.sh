#!/bin/sh
# Prints the path of a program that tests need: the one in PATH, or else one from conda-forge, which it fetches once.
# Nothing is installed. Usage: fetch-conda.sh cargo-deny | docker-compose | mdbook | nomad | sops | traefik | weed
set -eu

. "$(dirname "$0")/../../deploy/cache.sh"

# Only the program is kept, so it must need no other file of its package.
program=${1:-}
case $program in
cargo-deny) package=cargo-deny version=0.19 ;;
docker-compose) package=docker-compose version=5 ;;
mdbook) package=mdbook version=0 ;;
# A newer one may look for more clouds than the benchmark's agent.hcl turns off.
nomad) package=nomad version=1.11 ;;
sops) package=go-sops version=3 ;;
traefik) package=traefik version=3 ;;
weed) package=seaweedfs version=4 ;;
*) fail "unknown program \"$program\": expected cargo-deny, docker-compose, mdbook, nomad, sops, traefik or weed" ;;
esac
cache=${XDG_CACHE_HOME:-/var/cache}/weft/$package

done_if_there "$(command -v "$program" || true)"
done_if_there "$cache/$program"
command -v micromamba >/dev/null 2>&1 ||
    fail "$program comes from conda-forge, which needs micromamba: add either of them to PATH"

lock_cache
done_if_there "$cache/$program"
make_work_dir
say "fetching $package (once)"
micromamba create -q -y -p "$work/conda" --override-channels -c conda-forge "$package=$version" </dev/null >&2 ||
    fail "cannot install $package from conda-forge"
# It may be a link into the package. The rename keeps other runs from seeing half a copy.
cp -L "$work/conda/bin/$program" "$work/$program"
mv "$work/$program" "$cache/$program"
echo "$cache/$program"
