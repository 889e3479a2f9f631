# Installs restic, which makes the backups of volumes, unless this machine has it. Runs after packages.sh.
# Debian 11 and Ubuntu 22.04 have versions that cannot open the repositories.
check_version() {
    case $(restic version) in
    "restic 0."[0-9].* | "restic 0.1"[0-3].*)
        echo "$(restic version | cut -d' ' -f1,2) is too old: install 0.14 or later from https://restic.net into /usr/local/bin" >&2
        exit 1
        ;;
    esac
}

if has restic; then
    check_version
    exit 0
fi
if ! has apt-get; then
    echo "this machine has no apt-get" >&2
    exit 1
fi

install_restic() {
    when_unlocked apt-get install -q -y --no-remove --no-install-recommends restic
}

echo "installing restic"
# The package lists may be missing or out of date.
if ! install_restic; then
    when_unlocked apt-get update -q || true
    install_restic || fail
fi
check_version
