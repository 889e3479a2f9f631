#!/bin/sh
# Runs every test and ends with the counts and the time of each ring. Called by `make test`.
set -u

: "${CARGO:=cargo}" "${PROFILE:=default}"
# Optimised a little: daemons, simulations and searches take most of the time.
build=ci
log=$(mktemp)
trap 'rm -f "$log"' EXIT
failed=0

[ "$(id -u)" = 0 ] || {
    echo "test: tests make network namespaces, so they need root" >&2
    exit 1
}

# Guests have a kernel of their own: built once, for some minutes, then found where it was put.
WEFT_UML_KERNEL=$(deploy/build-uml-kernel.sh) || exit 1
WEFT_DEBIAN_KERNEL=$(deploy/fetch-debian-kernel.sh) || exit 1
export WEFT_UML_KERNEL WEFT_DEBIAN_KERNEL
deploy/build-debian-guest.sh >/dev/null || exit 1

# The daemons of ring 3 are the program a user would run; tests find it beside their own.
began=$(date +%s)
$CARGO build --workspace --all-targets --locked --profile $build </dev/null || exit 1
built=$(date +%s)

# Tests wait half of their time.
threads=$((2 * $(nproc)))

# Events, one JSON object per line, are what the counts are taken from; people read stderr.
NEXTEST_EXPERIMENTAL_LIBTEST_JSON=1 $CARGO nextest run --workspace --locked --profile "$PROFILE" \
    --cargo-profile $build --test-threads $threads --no-tests=pass --message-format libtest-json </dev/null >"$log" || failed=1
$CARGO test --workspace --locked --profile $build --doc -q </dev/null || failed=1
# Built above; `cargo run` would build its libraries once more, with other features.
"${CARGO_TARGET_DIR:-target}/$build/examples/leftovers" </dev/null || failed=1
ended=$(date +%s)

# events EVENT BINARIES NOT: the lines of tests that ended so in the binaries that match, and not the other.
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

# nextest calls a crate's own tests `crate::crate`, those of a test program `crate::program`.
units='weft-[a-z]+::weft_[a-z]+\$|weft::|weft-(proto|pki|router)::|weft-tests::architecture|weft-bench::bin'
storage='weft-(raft|manager|history|sim)::'
guests='weft-(rig::guest\$|tests::(services_in_guests\$|end_to_end\$(guests|systemd)::)|worker::dataplane\$guest|kernel::guests\$)'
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
echo "building took $((built - began)) s, testing $((ended - built)) s"
echo "$(count ok '' "$none") passed, $(count failed '' "$none") failed"
exit "$failed"
