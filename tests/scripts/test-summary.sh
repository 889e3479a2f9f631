#!/bin/sh
# Prints the slowest tests, and the counts and the time of each ring, from nextest's JSON: test-summary.sh FILE.
set -u

log=$1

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
    [ "$(count 'ok|failed' "$2" "$3")" -gt 0 ] || return 0
    printf 'ring %-34s %5d passed, %d failed %6d s\n' "$1" \
        "$(count ok "$2" "$3")" "$(count failed "$2" "$3")" "$(seconds "$2" "$3")"
}

# nextest calls a crate's own tests `crate::crate`, those of a test binary `crate::binary`.
units='weft-[a-z-]+::weft_[a-z_]+\$|weft::|weft-(features|proto|pki|router)::|weft-tests::architecture|weft-bench::bin'
storage='weft-(raft|manager|history|sim)::'
# shellcheck disable=SC2016 # a dollar sign precedes the name of the test
guests='weft-(rig::guest\$|tests::(services_in_guests\$|end_to_end\$[a-z]+::(guests|ipvs|systemd)::)|worker::dataplane\$guest|kernel::guests\$)'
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
echo "$(count ok '' "$none") passed, $(count failed '' "$none") failed"
