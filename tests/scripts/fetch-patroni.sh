#!/bin/sh
# Prints a directory with the Python packages of examples/patroni. Fetches them from PyPI once. Called by
# `make chaos SICK=all`.
set -eu
cd "$(dirname "$0")/../.."

cache=${XDG_CACHE_HOME:-/var/cache}/weft/patroni
# shellcheck source=deploy/cache.sh
. deploy/cache.sh
requirements=examples/patroni/requirements.txt
dir=$cache/$(sha256sum <"$requirements" | cut -c1-16)

lock_cache
done_if_there "$dir"
make_work_dir
say "fetching Patroni (once)"
# Containers read them as another user.
umask 022
/usr/bin/python3 -m pip install -q --target "$work/packages" -r "$requirements" </dev/null >&2 ||
    fail "cannot install Patroni from PyPI"
mv "$work/packages" "$dir"
echo "$dir"
