#!/bin/sh
# Runs the end-to-end tests of a release, unchanged, against another program: test-released.sh COMMIT PROGRAM.
# Called by `make released-tests`. $ONLY picks the tests that have it in their names.
#
# Fails if a test fails that tests/released/differences.txt does not explain, or if one passes that it lists.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
cache=$(realpath -m "${CARGO_TARGET_DIR:-target}")/commits
# shellcheck source=deploy/cache.sh
. "$here/../../deploy/cache.sh"
differences=$here/../released/differences.txt

commit=$(git rev-parse --verify --quiet "${1:-}^{commit}") || fail "name the commit of a release, as in FROM=d63a156f"
program=$(realpath -e "${2:-}") || fail "usage: test-released.sh COMMIT PROGRAM"

# What scripts do with commands, stacks, data and Docker's API. Tests in virtual machines need a kernel of their commit.
tests='binary(services_in_docker) | binary(end_to_end) & (
    test(/^(tasks|data|docker)::/)
    | test(/^install::(examples|released_scripts|tutorial)::/)
    | test(/^cluster::(invalid_input|membership|recovery|tokens|users)::/)
    | test(/^monitoring::(doctor|metrics|notifications|problems)::/)
) - test(/(^|::)guests?::/)'
[ -z "${ONLY:-}" ] || tests="($tests) & test(~$ONLY)"

make_sources() {
    make_work_dir
    git -C "$here/../.." archive "$commit" | tar -x -C "$work"
    chmod 755 "$work"
    mv "$work" "$cache/$commit/source"
}

mkdir -p "$cache/$commit"
[ -d "$cache/$commit/source" ] || make_sources
cd "$cache/$commit/source"
events=$cache/$commit/events.json
export CARGO_TARGET_DIR="$cache/$commit/target" NEXTEST_EXPERIMENTAL_LIBTEST_JSON=1 WEFT_BINARY="$program"
status=0
"${CARGO:-cargo}" nextest run --workspace --locked --no-default-features --test end_to_end --test services_in_docker \
    -E "$tests" --test-threads $((2 * $(nproc))) --message-format libtest-json </dev/null >"$events" || status=$?
# 100 is nextest's status for failed tests. Any other one means that they have not all run.
[ $status = 0 ] || [ $status = 100 ] || fail "the tests of $1 could not be built or run"

# named OUTCOME: prints the names of the tests that have ended so.
named() {
    grep '"type":"test"' "$events" | grep "\"event\":\"$1\"" | sed 's/^[^$]*[$]\([^"]*\)".*/\1/'
}

# kind_of TEST: prints the kind of its difference, if it has one in this release.
kind_of() {
    awk -v commit="$commit" -v test="$1" '$1 != "" && index(commit, $1) == 1 && $2 == test { print $3 }' "$differences"
}

failed=0 explained=0
for test in $(named failed); do
    kind=$(kind_of "$test")
    if [ -n "$kind" ]; then
        say "differs as listed ($kind): $test"
        explained=$((explained + 1))
    else
        say "BROKEN: $test"
        failed=$((failed + 1))
    fi
done
outdated=0
for test in $(named ok); do
    if [ -n "$(kind_of "$test")" ]; then
        say "passes, so remove it from tests/released/differences.txt: $test"
        outdated=1
    fi
done
say "of the tests of $1, $(named ok | wc -l) pass, $explained differ as listed, and $failed are broken"
[ $failed = 0 ] && [ $outdated = 0 ]
