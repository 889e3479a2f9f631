#!/bin/sh
# Runs the tests and prints the counts and the time of each ring. Called by `make test`, and with the argument `matrix`
# by `make test-matrix`.
set -u

: "${CARGO:=cargo}" "${PROFILE:=default}"

# Repetitions of what `make test` covers, on another kernel, on another engine or with more seeds, and the tests that
# need a disk with Debian. `make test-matrix` runs these, and `make test` all others.
matrix='
    test(guest::balancers_encryption_and_resolvers_work_on_a_distribution_kernel)
    | binary(end_to_end) & test(install::systemd::)
    | binary(/^services_in_/) & (test(networks_do_not_reach_each_other) | test(a_cluster_with_custom_ports))
    | binary(services_in_guests) & (test(every_node_serves_) | test(tasks_find_services_by_name))
    | binary(/^services_in_(docker|podman)$/) & test(services_scale_update_and_leave_drained_nodes)
    | binary(services_in_podman) & test(every_node_serves_a_published_port)
    | binary(services_in_docker) & (
        test(a_node_that_joins_runs_global_services)
        | test(a_failed_update_rolls_back)
        | test(a_cluster_keeps_its_state_across_a_full_shutdown)
        | test(tasks_of_a_machine_that_dies_run_elsewhere)
        | test(no_request_fails_when_the_leaders_daemon_is_killed)
    )
    | test(stored_images::what_podman_builds)
    | binary(soaks) & (test(faults::five_managers_) | test(keys::pairs_share_keys_))
    | test(gpus::podman_)
    | package(weft-sim) & test(/^seeds::seeds_from_(11|16|21|26)_/)'
case ${1:-} in
'') tests="not ($matrix)" ;;
matrix) tests=$matrix ;;
*)
    echo "usage: test.sh [matrix]" >&2
    exit 2
    ;;
esac

log=$(mktemp)
trap 'rm -f "$log"' EXIT
failed=0

# leave_out RINGS WHY: says so now and in the summary. The run fails, since it does not prove what it should.
left_out=''
leave_out() {
    echo "test: $1 cannot run here: $2" >&2
    left_out="${left_out}NOT RUN: $1: $2
"
    failed=1
}

# Guests have a kernel of their own: built once, which takes some minutes, and then cached.
prepare_guests() {
    WEFT_UML_KERNEL=$(tests/scripts/build-uml-kernel.sh) || return
    WEFT_DEBIAN_KERNEL=$(tests/scripts/fetch-debian-kernel.sh) || return
    [ "$tests" != "$matrix" ] || tests/scripts/build-debian-guest.sh >/dev/null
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
    leave_out 'rings 3 to 5, and the integration tests of ring 2' "$unprivileged"
    PROFILE=check
    tests="($tests) & (kind(lib) | binary(architecture) | binary(reference))"
elif prepare_guests; then
    export WEFT_UML_KERNEL WEFT_DEBIAN_KERNEL
else
    leave_out 'ring 4' 'the kernels or the disk of its virtual machines cannot be prepared, see above'
    tests="($tests) & not (binary(/^(guests?|services_in_guests)$/) | test(/(^|::)(guests?|systemd)::/))"
fi

# The daemons of ring 3 are the `weft` binary; tests find it next to their own.
started=$(date +%s)
$CARGO build --workspace --all-targets --locked --profile test </dev/null || exit 1
built=$(date +%s)

# Tests spend half of their time waiting.
threads=$((2 * $(nproc)))

# The counts come from the JSON events on stdout; the readable output is on stderr.
NEXTEST_EXPERIMENTAL_LIBTEST_JSON=1 $CARGO nextest run --workspace --locked --profile "$PROFILE" -E "$tests" \
    --test-threads $threads --no-tests=pass --message-format libtest-json </dev/null >"$log" || failed=1
$CARGO test --workspace --locked --doc -q </dev/null || failed=1
# Built above; `cargo run` would build its libraries once more, with other features.
[ -n "$unprivileged" ] || "${CARGO_TARGET_DIR:-target}/debug/examples/leftovers" </dev/null || failed=1
finished=$(date +%s)

# events EVENT BINARIES NOT: the lines of tests with that result in the binaries that match, and not the other.
events() {
    grep '"type":"test"' "$log" | grep -E "\"event\":\"($1)\"" | grep -E "\"name\":\"($2)" |
        grep -vE "\"name\":\"($3)"
}

count() {
    events "$@" | wc -l
}

# seconds BINARIES NOT: how long their tests took, added up.
seconds() {
    events 'ok|failed' "$@" | sed 's/.*"exec_time":\([0-9]*\).*/\1/' | awk '{ all += $1 } END { print all + 0 }'
}

# ring TITLE BINARIES NOT
ring() {
    printf 'ring %-34s %5d passed, %d failed %6d s\n' "$1" \
        "$(count ok "$2" "$3")" "$(count failed "$2" "$3")" "$(seconds "$2" "$3")"
}

# nextest calls a crate's own tests `crate::crate`, those of a test binary `crate::binary`.
units='weft-[a-z]+::weft_[a-z]+\$|weft::|weft-(proto|pki|router)::|weft-tests::architecture|weft-bench::bin'
storage='weft-(raft|manager|history|sim)::'
guests='weft-(rig::guest\$|tests::(services_in_guests\$|end_to_end\$[a-z]+::(guests|systemd)::)|worker::dataplane\$guest|kernel::guests\$)'
docker='weft-tests::services_in_docker'
podman='weft-tests::services_in_podman'
chaos='weft-chaos::soaks'
none='^$'
echo
echo 'the ten slowest tests:'
events 'ok|failed' '' "$none" |
    sed 's/.*"name":"\([^"]*\)".*"exec_time":\([0-9]*\).*/\2 \1/' | sort -rn | head -10 |
    awk '{ printf "%6d s  %s\n", $1, $2 }'
echo
ring '1 units, properties, architecture' "$units" "$none"
ring '2 storage, simulation' "$storage" "$units"
ring '3 namespaces' 'weft' "$units|$storage|$docker|$podman|$guests|$chaos"
ring '3 the same, in Docker containers' "$docker" "$none"
ring '3 the same, in Podman containers' "$podman" "$none"
ring '4 virtual machines' "$guests" "$none"
ring '5 chaos' "$chaos" "$none"
echo "building took $((built - started)) s, testing $((finished - built)) s"
echo "$(count ok '' "$none") passed, $(count failed '' "$none") failed"
printf %s "$left_out"
exit "$failed"
