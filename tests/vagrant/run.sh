#!/bin/sh
# Runs steps.sh on a computer of its own: run.sh PACKAGE CHAOS. Called by `make emulated`.
#
# That computer has its own network, mounts and processes, no route to the outside and no KVM. All of it ends with
# this script.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-/var/cache}/weft/vagrant
# shellcheck source=deploy/cache.sh
. "$here/../../deploy/cache.sh"
PATH=$PATH:/usr/sbin:/sbin
suite=${SUITE:-bookworm}

# boot HOST BOX WORK: the first process of the namespaces.
boot() {
    mount -t overlay -o "lowerdir=$1,upperdir=$3/upper,workdir=$3/overlay" host "$3/root"
    cd "$3/root"
    box=root/.vagrant.d/boxes/debian-VAGRANTSLASH-${suite}64/0/libvirt
    mkdir -p old dev/net "$box"
    mount --bind "$2" "$box"
    mount -t proc none proc
    mount -t sysfs none sys
    mount -t tmpfs none run
    mount -t tmpfs none dev/shm
    mount -t devpts -o newinstance,ptmxmode=666 none dev/pts
    [ -e dev/net/tun ] || mknod dev/net/tun c 10 200
    hostname host
    ip link set lo up
    # The machines' apt repository.
    ip address add 10.92.0.1/32 dev lo
    pivot_root . old
    hash -r
    umount -l /old
    busybox httpd -p 10.92.0.1:80 -h "/$box/apt"
    cd /weft
    # shellcheck disable=SC2086 # one word per step
    exec env -i PATH=/usr/sbin:/usr/bin HOME=/root USER=root LANG=C.UTF-8 VAGRANT_CHECKPOINT_DISABLE=1 \
        BOX="debian/${suite}64" WORKERS="${WORKERS:-1}" CUTS="${CUTS:-10}" \
        tini -- sh -c 'libvirtd --daemon && exec tests/vagrant/steps.sh "$@"' sh ${STEPS:-}
}

if [ $$ = 1 ]; then
    boot "$@"
fi
[ $# = 2 ] || fail "usage: run.sh PACKAGE CHAOS"
host=$("$here/build.sh" host)
box=$("$here/build.sh" box "$suite")
make_work_dir
mkdir -p "$work/upper/weft/tests" "$work/overlay" "$work/root"
tar -C "$here/../.." --exclude=.vagrant -c Makefile deploy tests/trials.mk tests/vagrant | tar -C "$work/upper/weft" -x
cp "$1" "$work/upper/weft/weft.deb"
cp "$2" "$work/upper/weft/chaos"
unshare --mount --net --pid --uts --ipc --fork --kill-child "$here/run.sh" "$host" "$box" "$work"
