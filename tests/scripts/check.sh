#!/bin/sh
# Runs unit tests, and builds only the crates that have them: check.sh [PATH | PART OF A NAME]. Called by `make check`.
set -eu
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/cache.sh
. deploy/cache.sh

only=${1:-}
only=${only%/}

run() {
    CARGO_INCREMENTAL=1 exec "${CARGO:-cargo}" nextest run --locked --no-default-features --profile check "$@"
}

# crate_of PATH: prints the name of the library that the path belongs to, if any.
crate_of() {
    dir=$1/
    dir=${dir%%/src/*}
    [ ! -e "$dir/src/lib.rs" ] || sed -n '1,/^name = /s/^name = "\(.*\)"/\1/p' "$dir/Cargo.toml"
}

# files_with_tests NAME: prints the files with a test that has each part of NAME in its modules or its own name.
files_with_tests() {
    find . -name target -prune -o -path '*/src/*.rs' -exec awk -v only="$1" '
        BEGIN { split(only, parts, "::") }
        FNR == 1 { modules = FILENAME; sub(/.*\/src\//, "", modules) }
        /^ *(pub[^ ]* )?mod .*\{/ { modules = modules $0 }
        /#\[(tokio::)?test/ { is_test = 1 }
        is_test && /fn / {
            is_test = 0
            for (part in parts) if (parts[part] != "" && !index(modules $0, parts[part])) next
            if (!seen[FILENAME]++) print FILENAME
        }' {} +
}

case $only in
'') run --workspace --lib --test architecture --test reference ;;
architecture | reference) run --workspace --test "$only" ;;
esac

if [ -e "$only" ]; then
    crates=$(crate_of "$only")
    module=$(echo "$only" | sed -En 's,(/mod|/lib)?\.rs$,,; s,/,::,g; s,.*::src::,,p')
    tests="test(/^$module/)"
else
    crates=$(files_with_tests "$only" | while read -r file; do crate_of "$file"; done | sort -u)
    tests="test(~$only)"
fi
[ -n "$crates" ] || fail "no unit test matches \"$only\": name a crate's directory, a path in its src, or a part of a \
test's name. For other tests, run \"make test-all ONLY=NAME\""
say "testing $(echo "$crates" | xargs)"
# shellcheck disable=SC2046,SC2086 # one word per crate
run --lib --package weft-features $(printf -- '--package %s ' $crates) -E "$tests"
