#!/bin/sh
# Prints the path of SeaweedFS's weed: the one in PATH, or else one from conda-forge, which it fetches once.
# Nothing is installed. Called by `make bucket-restore`.
set -eu

cache=${XDG_CACHE_HOME:-/var/cache}/weft/seaweedfs
. "$(dirname "$0")/cache.sh"

done_if_there "$(command -v weed || true)"
done_if_there "$cache/weed"
command -v micromamba >/dev/null 2>&1 ||
    fail "SeaweedFS comes from conda-forge, which needs micromamba: add either of them to PATH"

lock_cache
done_if_there "$cache/weed"
make_work_dir
say "fetching SeaweedFS (once)"
micromamba create -q -y -p "$work/conda" --override-channels -c conda-forge seaweedfs=4 </dev/null >&2 ||
    fail "cannot install SeaweedFS from conda-forge"
mv "$work/conda/bin/weed" "$cache/weed"
echo "$cache/weed"
