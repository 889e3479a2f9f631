# Runs a command that restarts the daemon, and unlocks the daemon afterward if the cluster uses autolock. The key
# stays on this machine, and is used even if the connection has ended in the meantime.
set -u

info_has() {
    weft cluster info --format json </dev/null | grep -q "$1"
}

info_has '"autolock": *true' || exec "$@"
key=$(weft cluster unlock-key --quiet </dev/null) || exit
trap : HUP PIPE
"$@"
status=$?
if info_has '"state": *"locked"'; then
    printf '%s' "$key" | weft cluster unlock --key-file - >/dev/null || exit
    echo unlocked
fi
exit "$status"
