#!/bin/sh
# Builds the static binary for this processor, and installs it without a daemon. Called by `make install`.
# `weft node add` copies this very program to servers, so it must not depend on this machine's libraries.
set -eu

deploy=$(cd "$(dirname "$0")/.." && pwd)
cache=${TMPDIR:-/tmp}
# shellcheck source=deploy/cache.sh
. "$deploy/cache.sh"

architecture=$(native_architecture)
binary=$("$deploy/release/build-static.sh" "$architecture")
make_work_dir
name=weft_$("$binary" --version | cut -d' ' -f2)_linux_$architecture
ln -s "$binary" "$work/$name"
(cd "$work" && sha256sum "$name" >SHA256SUMS)
sh "$deploy/install.sh" --client --from "$work"
say 'next, make a cluster of your servers: weft node add root@SERVER...'
