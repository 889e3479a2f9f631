#!/bin/sh
# Runs steps.sh as an ordinary user, on a computer of its own: run.sh CHAOS [PACKAGE]. Called by `make emulated`.
#
# That computer has its own network, mounts and processes, and no KVM. It gets the sources, Rust and the crates, and
# reaches nothing but this machine's mirror of Debian. All of it ends with this script, except for Cargo's cache.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-/var/cache}/weft/vagrant
# shellcheck source=deploy/cache.sh
. "$here/../../deploy/cache.sh"
PATH=$PATH:/usr/sbin:/sbin
home=/home/user
# Where the computer and its machines find the mirror.
relay=10.92.0.1

case ${SUITE:-bookworm} in
bookworm) box='' ;;
trixie) box=weft-debian13 ;;
*) fail "SUITE must be bookworm or trixie" ;;
esac
# shellcheck disable=SC2016 # apt expands it
mirror=${MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | grep -m 1 '^http://' || true)}
mirror_host=$(echo "$mirror" | sed -n 's,^http://\([^/:]*\)/.*,\1,p')
[ -n "$mirror_host" ] || fail "apt knows no mirror of Debian on port 80: run apt-get update, or set MIRROR=http://HOST/debian"

# boot HOST WORK: the first process of the namespaces.
boot() {
    mount -t overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/overlay" host "$2/root"
    cd "$2/root"
    mkdir -p old dev/net opt/rust
    mount --bind -o ro "$(rustc --print sysroot)" opt/rust
    mount --bind "$cache/target" ".$home/weft/target"
    mount --bind "$2/relay" mnt
    mount -t proc none proc
    mount -t sysfs none sys
    mount -t tmpfs none run
    mount -t tmpfs none dev/shm
    mount -t devpts -o newinstance,ptmxmode=666 none dev/pts
    [ -e dev/net/tun ] || mknod dev/net/tun c 10 200
    hostname host
    ip link set lo up
    ip address add $relay/32 dev lo
    echo "$relay $mirror_host" >>etc/hosts
    pivot_root . old
    hash -r
    umount -l /old
    socat TCP-LISTEN:80,bind=$relay,fork UNIX-CONNECT:/mnt/mirror 2>/dev/null &
    env -i PATH=/usr/sbin:/usr/bin libvirtd --daemon
    cd $home/weft
    # shellcheck disable=SC2086 # one word per step
    exec env -i PATH=/usr/bin:/opt/rust/bin:$home/.local/bin HOME=$home USER=user LANG=C.UTF-8 \
        VAGRANT_CHECKPOINT_DISABLE=1 CARGO_NET_OFFLINE=true MIRROR="$mirror" BOX="$box" \
        PACKAGE="$(find $home -maxdepth 1 -name weft.deb)" WORKERS="${WORKERS:-1}" CUTS="${CUTS:-10}" \
        tini -- setpriv --reuid user --regid user --init-groups tests/vagrant/steps.sh ${STEPS:-}
}

if [ $$ = 1 ]; then
    boot "$@"
fi
[ $# -gt 0 ] || fail "usage: run.sh CHAOS [PACKAGE]"
[ "$(id -u)" = 0 ] || fail "run it as root"
# shellcheck disable=SC2046 # one word per package
install_packages $(printf '%s\n' 'mmdebstrap mmdebstrap' 'socat socat' | missing_packages)
host=$("$here/build-host.sh" "$mirror")
make_work_dir
files=$work/upper$home
mkdir -p "$files/weft/target" "$files/.cargo/registry" "$work/overlay" "$work/root" "$work/relay" "$cache/target"
cp "$1" "$files/weft/chaos"
[ -z "${2:-}" ] || cp "$2" "$files/weft.deb"
cd "$here/../.."
git ls-files -z --cached --others --exclude-standard | tar --null --files-from - -c | tar -C "$files/weft" -x
# Cargo watches the directories of the .proto files too, and would rebuild every crate for their new times.
find proto/proto -type d -exec touch -c -r {} "$files/weft/{}" \;
"${CARGO:-cargo}" fetch --locked --quiet
crates=${CARGO_HOME:-$HOME/.cargo}/registry
cp -a "$crates/index" "$crates/cache" "$files/.cargo/registry"
rm -rf "$cache/target/package"
chown -R 1000:1000 "$files" "$cache/target"
chmod 700 "$files"

socat "UNIX-LISTEN:$work/relay/mirror,fork" "TCP:$mirror_host:80" 2>/dev/null &
forwarder=$!
trap 'kill $forwarder; rm -rf "$work"' EXIT
unshare --mount --net --pid --uts --ipc --fork --kill-child "$here/run.sh" "$host" "$work"
