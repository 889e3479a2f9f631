#!/bin/sh
# Builds `weft` of another commit, once, and prints its path: build-commit.sh COMMIT [debug|release]. Called by
# `make upgrade` and `make bench`. The commit must have a `Cargo.lock`.
set -eu

cache=$(realpath -m "${CARGO_TARGET_DIR:-target}")/commits
. "$(dirname "$0")/../../deploy/cache.sh"

commit=$(git rev-parse --verify --quiet "${1:-}^{commit}") || fail "name a commit that is in this clone, as in: build-commit.sh HEAD~1"
case ${2:-debug} in
debug) profile=dev output=debug program=$cache/$commit/weft ;;
release) profile=release output=release program=$cache/$commit/release/weft ;;
*) fail "the kind of build must be debug or release, not $2" ;;
esac
done_if_there "$program"

lock_cache
done_if_there "$program"
say "building commit $1 (some minutes, once)"
source=$cache/source
leave() {
    git worktree remove --force "$source" 2>/dev/null || true
}
leave
git worktree prune
git worktree add --quiet --detach --force "$source" "$commit" >&2
trap leave EXIT
trap 'exit 1' INT TERM HUP
# Its libraries are kept for the next commit.
(cd "$source" && CARGO_TARGET_DIR=$cache/build ${CARGO:-cargo} build --locked --profile $profile --bin weft </dev/null >&2)
mkdir -p "$(dirname "$program")"
mv "$cache/build/$output/weft" "$program"
echo "$program"
