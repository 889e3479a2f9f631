#!/bin/sh
# Copies Docker's images between its data directory and a cache, by hard links: loading them takes many times as long.
# Usage: link-images.sh save|restore CACHE DATA. Save before Docker has containers, and restore before it starts.
# Does nothing across file systems, or for another storage driver than overlay2.
set -eu

cache=$2/docker-$({ dockerd --version && echo "${WEFT_DOCKERD_FLAGS:-}"; } | cksum | cut -d' ' -f1)
# shellcheck source=deploy/cache.sh
. "$(dirname "$0")/../../deploy/cache.sh"
case $1 in
save) from=$3 to=$cache ;;
*) from=$cache to=$3 ;;
esac

lock_cache
mkdir -p "$to"
[ -d "$from/image/overlay2" ] && [ "$(stat -c %m "$from")" = "$(stat -c %m "$to")" ] || exit 0
rm -rf "$to/image" "$to/image.new" "$to/overlay2"
cp -al "$from/overlay2" "$to"
# The index appears last, so an interrupted copy is never used.
cp -a "$from/image" "$to/image.new"
mv "$to/image.new" "$to/image"
