# Precedes the scripts that install packages. Package managers write to a file, so that they finish their
# work even if the connection ends.
set -eu
export DEBIAN_FRONTEND=noninteractive
PATH=$PATH:/usr/sbin:/sbin
# A new machine often installs its updates for some minutes after the first boot.
lock_seconds=600

log=$(mktemp)
trap 'rm -f "$log"' EXIT
trap 'exit 1' INT TERM HUP PIPE

has() {
    command -v "$1" >/dev/null 2>&1
}

fail() {
    tail -n 10 "$log" >&2
    exit 1
}

# when_unlocked COMMAND...: runs it, and again for as long as another program has the lock of dpkg or apt.
when_unlocked() {
    waited=0
    until "$@" >"$log" 2>&1; do
        grep -Eq 'locked by another process|Could not get lock' "$log" || return 1
        [ "$waited" -lt "$lock_seconds" ] || return 1
        echo "waiting for another program that installs packages"
        sleep 2
        waited=$((waited + 2))
    done
}

