#!/bin/sh
# Installs, builds and runs a selection of the tests. Called by `make test` and `make test-all`.
#   test.sh quick    the profile `quick` of .config/nextest.toml
#   test.sh all      all tests, or those of $SUBJECT that have $ONLY in their names
#   test.sh slice    slice number $SLICE of what `quick` leaves out; by default the commit chooses it
set -eu
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/cache.sh
. deploy/cache.sh

: "${CARGO:=cargo}"
# The longest slice has to fit into the budget of CI.
slices=40

# The tests that need each thing that is built or fetched for guests.
on_debian_kernel='test(on_a_distribution_kernel) | test(on_debians_kernel)'
on_debian_disk='binary(end_to_end) & test(install::systemd::)'
on_uml_kernel="($on_debian_disk | binary(/^(guests?|services_in_guests)$/) | kind(test) & test(/(^|::)guests?::/))
    - ($on_debian_kernel)"

# subject NAME: prints its filter.
subject() {
    case $1 in
    cluster) crates='package(/^weft-(manager|core|commands|raft|pki|history|sim|chaos)$/)' ;;
    data) crates='package(/^weft-(snapshot|restic|archive)$/) | test(volume) | test(backup)' ;;
    docker) crates='package(weft-docker)' ;;
    http) crates='package(/^weft-(router|routes|http|probes)$/) | test(http_rout)' ;;
    install) crates='package(/^weft(-rig)?$/) | binary(released)' ;;
    monitoring) crates='package(weft-console) | test(/^(problems|notifications|metrics|doctor)::/)' ;;
    network) crates='package(/^weft-(worker-network|kernel|wireguard|tun)$/) | binary(/^(dataplane|ingress|services_in_guests)$/)' ;;
    tasks) crates='package(/^weft-(runtime|stack|deploy)$/) | binary(/^(node|services_in_(docker|podman))$/)' ;;
    guests) crates="$on_uml_kernel | $on_debian_kernel" ;;
    *) fail "SUBJECT must be cluster, data, docker, guests, http, install, monitoring, network or tasks, not \"$1\"" ;;
    esac
    echo "$crates | test(/^$1::/)"
}

mode=${1:-}
# Without the default features there is no jemalloc, which takes minutes to build.
build='--workspace --locked --no-default-features'
targets='' programs=--all-targets packages=all options='' tests='all()' note=''
case $mode in
quick)
    targets="--lib $(printf -- '--test %s ' architecture end_to_end features integration reference released)"
    programs='--bin weft --bin weft-rig-init --example leftovers'
    packages='test' options='--profile quick'
    note='left out: most tests on daemons, kernels and engines, the browser, soaks and more seeds; "make test-all" runs them'
    # The first run must not grow by minutes with each release. CI checks the files of all of them.
    if [ -z "${CI:-}" ]; then
        WEFT_RELEASED=${WEFT_RELEASED:-$(basename "$(printf '%s\n' tests/released/v[0-9]* | sort -V | tail -n 1)")}
        export WEFT_RELEASED
        note="$note
of the files of released versions, it has checked only those in tests/released/$WEFT_RELEASED"
    fi
    ;;
all)
    build='--workspace --locked'
    [ -z "${SUBJECT:-}" ] || tests=$(subject "$SUBJECT")
    [ -z "${ONLY:-}" ] || tests="($tests) & test(~$ONLY)"
    ;;
slice)
    slice=${SLICE:-$((0x$(git rev-parse --short=7 HEAD) % slices + 1))}
    options="--profile quick --ignore-default-filter --partition hash:$slice/$slices"
    # One test in a virtual machine, or one that waits or builds for minutes, would take most of the budget.
    long='test(problems::replicas_on_one_node) | test(::django_) | test(tasks::secret_variables::) | test(_500_services_)'
    tests="not default() - ($on_uml_kernel | $on_debian_kernel | $long)"
    note="this was slice $slice of $slices, without virtual machines; \"make test-slice SLICE=$slice\" repeats it"
    ;;
*) fail "usage: test.sh quick | all | slice" ;;
esac

failed=0

# cannot_run WHAT WHY: says so now and at the end. The run fails, since it does not prove what it should.
cannot_run() {
    say "$1 cannot run here: $2"
    note="$note
NOT RUN: $1: $2"
    failed=1
}

unprivileged=''
if [ "$(id -u)" != 0 ]; then
    unprivileged='they create network namespaces, so they need root'
elif ! unshare --net --mount true 2>/dev/null; then
    unprivileged='namespaces cannot be created: start the container with --privileged'
elif ! [ -c /dev/net/tun ]; then
    unprivileged='/dev/net/tun is missing: run "modprobe tun"'
elif ! grep -Eq '^[^ ]+ [^ ]+ cgroup2? rw' /proc/mounts; then
    unprivileged='no control group can be written: start the container with --privileged'
fi
if [ -n "$unprivileged" ]; then
    cannot_run 'the tests beyond "make check"' "$unprivileged"
    targets='--lib --test architecture --test reference' programs='--bin weft' packages=check options='--profile check'
fi

# shellcheck disable=SC2086 # lists of options
nextest() {
    $CARGO nextest "$@" $build $targets $options
}

# prepare TESTS SCRIPT: runs the script if one of these tests is selected.
prepare() {
    selected=$(nextest list --cargo-quiet --message-format oneline -E "($tests) & ($1)")
    [ -z "$selected" ] || "tests/scripts/$2" >/dev/null || {
        cannot_run 'some tests in virtual machines' "$2 has failed, see above"
        tests="($tests) - ($1)"
    }
}

exec </dev/null
events=$(mktemp)
# Waits for the installer, because an interrupted dpkg needs repair.
trap 'wait; rm -f "$events"' EXIT
trap 'exit 1' INT TERM HUP

started=$(date +%s)
deploy/install-deps.sh package
deploy/install-deps.sh "$packages" &
installer=$!
# shellcheck disable=SC2086 # lists of options
{
    [ -z "$targets" ] || $CARGO test --no-run $build $targets
    # Tests find these programs next to their own.
    $CARGO build --profile test $build $programs
}
wait $installer || fail "packages are missing: \"deploy/install-deps.sh $packages\" says why"
built=$(date +%s)

prepare "$on_debian_kernel" fetch-debian-kernel.sh
prepare "$on_uml_kernel" build-uml-kernel.sh
prepare "$on_debian_disk" build-debian-guest.sh
prepared=$(date +%s)

# Tests spend half of their time waiting. Their events are on stdout, and the readable output is on stderr.
export NEXTEST_EXPERIMENTAL_LIBTEST_JSON=1
nextest run -E "$tests" --test-threads $((2 * $(nproc))) ${CI:+--status-level=slow} --message-format libtest-json \
    >"$events" || failed=1
# shellcheck disable=SC2086 # a list of options
[ "$mode${SUBJECT:-}${ONLY:-}" != all ] || $CARGO test $build --doc -q || failed=1
[ -n "$unprivileged" ] || "${CARGO_TARGET_DIR:-target}/debug/examples/leftovers" || failed=1

tests/scripts/test-summary.sh "$events"
echo "packages and build took $((built - started)) s, guests $((prepared - built)) s, tests $(($(date +%s) - prepared)) s"
[ -z "$note" ] || echo "$note"
exit "$failed"
