#!/bin/sh
# Fetches a container engine or etcd that is newer than the machine's own, once, and prints the directory of its programs.
# Nothing is installed. Usage: fetch-engine.sh docker-SUITE | podman | etcd, where SUITE is one of Debian's.
set -eu

keys=/usr/share/keyrings/debian-archive-keyring.gpg
cache=${XDG_CACHE_HOME:-/var/cache}/weft/engines
. "$(dirname "$0")/../../deploy/cache.sh"

engine=${1:-}
case $engine in
docker-?* | podman | etcd) ;;
*) fail "unknown engine \"$engine\": expected docker-SUITE, such as docker-sid, podman or etcd" ;;
esac

# This script is the configuration. `bin` is created last, so an interrupted download starts again.
dir=$cache/$engine-$(sha256sum <"$0" | cut -c1-16)
done_if_there "$dir/bin"
[ "$engine" = etcd ] || command -v micromamba >/dev/null 2>&1 ||
    fail "Podman and runc come from conda-forge, which needs micromamba: install it, and add it to PATH"

lock_cache
done_if_there "$dir/bin"
make_work_dir
say "fetching $engine (once)"
rm -rf "$dir"
mkdir -p "$dir" "$work/bin"

# from_debian SUITE PACKAGE...: unpacks packages from the mirror that the machine uses. Its lists stay as they are.
from_debian() {
    suite=$1
    shift
    # shellcheck disable=SC2016 # apt fills it in
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | sort -u | head -1)
    [ -n "$mirror" ] || fail "apt knows no Debian mirror: run apt-get update"
    mkdir -p "$work/lists/partial" "$work/cache/archives/partial"
    echo "deb [signed-by=$keys] $mirror $suite main" >"$work/sources.list"
    { apt_get update --error-on=any && (cd "$work" && apt_get download "$@"); } >"$work/log" 2>&1 ||
        fail "cannot download $* from Debian $suite: $(cat "$work/log")"
    for package in "$work"/*.deb; do
        dpkg-deb -x "$package" "$dir/debian"
    done
}

apt_get() {
    apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- \
        -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" "$@" </dev/null
}

# from_conda PACKAGE...: installs them at their final path, since they cannot be moved.
from_conda() {
    micromamba create -q -y -p "$dir/conda" --override-channels -c conda-forge "$@" </dev/null >&2 ||
        fail "cannot install $* from conda-forge"
}

# provide PATH...: adds programs below $dir to the engine's directory of programs.
provide() {
    for program; do
        [ -x "$dir/$program" ] || fail "the packages of $engine have no $program"
        ln -s "$dir/$program" "$work/bin"
    done
}

if [ "$engine" = podman ]; then
    from_debian trixie catatonit
    from_conda podman=5
    provide conda/bin/podman conda/bin/conmon conda/bin/runc conda/lib/podman/netavark debian/usr/bin/catatonit
    # Podman prefers the helpers in the system's directories to those in PATH.
    cat >"$dir/containers.conf" <<CONF
[engine]
conmon_path = ["$dir/bin/conmon"]
helper_binaries_dir = ["$dir/bin"]
[engine.runtimes]
runc = ["$dir/bin/runc"]
CONF
elif [ "$engine" = etcd ]; then
    # The one of conda-forge is older than Debian 12's.
    from_debian sid etcd-server
    provide debian/usr/bin/etcd
else
    from_debian "${engine#docker-}" docker.io docker-cli containerd
    # Debian's runc needs a newer C library than Debian 12 has.
    from_conda runc
    provide debian/usr/sbin/dockerd debian/usr/sbin/docker-proxy debian/usr/bin/docker \
        debian/usr/bin/containerd debian/usr/bin/containerd-shim-runc-v2 conda/bin/runc
fi

for program in "$work"/bin/*; do
    ! ldd "$program" 2>&1 | grep 'not found' >&2 || fail "${program##*/} of $engine needs newer libraries"
done
mv "$work/bin" "$dir/bin"
echo "$dir/bin"
