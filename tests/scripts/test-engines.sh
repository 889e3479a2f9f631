#!/bin/sh
# Runs the tests that start a container engine on newer engines than the machine's own, and prints the counts of
# each. Called by `make engines`. Usage: test-engines.sh [ENGINE...]. ONLY is a regular expression for the names of
# tests, and NEXTEST the command that runs them.
set -eu

all='docker-trixie docker-sid docker-sid-containerd podman'
: "${CARGO:=cargo}" "${NEXTEST:=$CARGO nextest run --workspace --locked}"
cd "$(dirname "$0")/../.."
. deploy/cache.sh

engines=${*:-$all}
for engine in $engines; do
    echo "$all" | tr ' ' '\n' | grep -qxF -- "$engine" || fail "unknown engine \"$engine\": expected one of $all"
done
[ "$(id -u)" = 0 ] || fail "tests create network namespaces, so they need root"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP

# filter TESTS CALL: selects these tests, and the modules of end-to-end tests whose source has this call.
filter() {
    modules=$(cd tests/tests/end_to_end && grep -rlwE "$2" . | cut -d/ -f2,3 | sed 's/\.rs$//; s|/|::|' | sort -u | paste -sd'|')
    echo "($1 | (binary(end_to_end) & test(/^($modules)::/))) & test(/${ONLY:-.}/)"
}

# tests_with EVENT: the names of the tests with that result.
tests_with() {
    grep '"type":"test"' "$work/events" | grep "\"event\":\"$1\"" | sed 's/^[^$]*\$\([^"]*\)".*/\1/'
}

row() {
    printf '%-22s %-46s %6s %6s %8s\n' "$@" >>"$work/table"
}

# run ENGINE: runs its tests and adds its row to the table. Fails unless all passed, on the version that was fetched.
run() {
    bin=$(tests/scripts/fetch-engine.sh "${1%-containerd}") || {
        row "$1" 'cannot be fetched' - - -
        return 1
    }
    flags='' override=''
    if [ "$1" = podman ]; then
        expected="Podman $("$bin/podman" --version | cut -d' ' -f3)"
        tests=$(filter 'binary(services_in_podman)' start_podman)
        override=${bin%/bin}/containers.conf
    else
        expected="Docker $("$bin/dockerd" --version | cut -d' ' -f3 | tr -d ,)"
        tests=$(filter 'binary(services_in_docker) | (binary(soaks) & test(/^data::/))' \
            'Docker::start|Containers::start_for')
    fi
    case $1 in
    *-containerd) flags=--feature=containerd-snapshotter=true expected="$expected, containerd image store" ;;
    esac

    say "testing on $expected"
    : >"$work/engines"
    started=$(date +%s)
    status=0
    # The counts come from the JSON events on stdout; the readable output is on stderr.
    # shellcheck disable=SC2086 # a command with its arguments
    env PATH="$bin:$PATH" ${override:+"CONTAINERS_CONF_OVERRIDE=$override"} WEFT_DOCKERD_FLAGS="$flags" \
        WEFT_ENGINE_LOG="$work/engines" NEXTEST_EXPERIMENTAL_LIBTEST_JSON=1 \
        $NEXTEST --test-threads $((2 * $(nproc))) --no-tests=pass --message-format libtest-json -E "$tests" \
        </dev/null >"$work/events" || status=1

    # A test counts as passed only if this version answered it: its module may also have tests of the other engine.
    awk -F'\t' -v version="$expected" '$2 == version { print $1 }' "$work/engines" >"$work/ran"
    passed=$(tests_with ok | grep -xFf "$work/ran" | wc -l)
    reported=$(cut -f2 "$work/engines" | grep "^${expected%% *} " | sort -u | paste -sd/)
    row "$1" "${reported:-no test started it}" "$passed" "$(tests_with failed | wc -l)" $(($(date +%s) - started))
    tests_with failed | sed "s/^/failed on $1: /" >>"$work/failures"
    [ "$reported" = "$expected" ] || {
        echo "$1: the tests did not run on $expected" >>"$work/failures"
        status=1
    }
    return "$status"
}

failed=0
: >"$work/failures"
row engine version passed failed seconds
for engine in $engines; do
    run "$engine" || failed=1
done
echo
cat "$work/table" "$work/failures"
exit "$failed"
