# Installs restic, which makes the backups of volumes, unless this machine has it. Runs after packages.sh.
if has restic; then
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
