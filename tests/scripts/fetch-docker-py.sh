#!/bin/sh
# Prints a directory with docker-py's source distribution in `source`, and a Python for its tests in `venv`. Fetches
# both from PyPI once. Called by `make docker-py`.
set -eu

# Later source distributions have no tests.
version=7.0.0
sha256=323736fb92cd9418fc5e7133bc953e11a9da04f4483f828b527db553f1e7e5a3

cache=${XDG_CACHE_HOME:-/var/cache}/weft/docker-py
. "$(dirname "$0")/../../deploy/cache.sh"
dir=$cache/$version

lock_cache
if ! [ -e "$dir/source" ]; then
    /usr/bin/python3 -c 'import ensurepip' 2>/dev/null || install_packages python3-venv
    make_work_dir
    say "fetching docker-py $version (once)"
    /usr/bin/python3 -m venv --clear "$dir/venv"
    # This release of docker-py cannot reach a Unix socket with requests 2.32.
    "$dir/venv/bin/pip" install -q packaging paramiko pytest 'requests<2.32' </dev/null >&2 ||
        fail "cannot install pytest from PyPI"
    echo "docker==$version --hash=sha256:$sha256" >"$work/requirements.txt"
    "$dir/venv/bin/pip" download -q --no-deps --no-binary docker -d "$work" -r "$work/requirements.txt" </dev/null >&2 ||
        fail "cannot download docker-py from PyPI"
    tar -xzf "$work/docker-$version.tar.gz" -C "$work"
    mv "$work/docker-$version" "$dir/source"
fi
echo "$dir"
