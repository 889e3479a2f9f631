#!/bin/sh
# Builds the root of a computer with Debian 13, Vagrant and libvirt, once, and prints its path: build-host.sh MIRROR.
# It lacks the rest of what `make up` needs, and its libraries are newer than those of the machines.
set -eu

cache=${XDG_CACHE_HOME:-/var/cache}/weft/vagrant
# shellcheck source=deploy/cache.sh
. "$(dirname "$0")/../../deploy/cache.sh"

# This script is the configuration.
result=$cache/host-$(echo "$1" | cat - "$0" | sha256sum | cut -c1-16)
done_if_there "$result"
lock_cache
done_if_there "$result"
make_work_dir
root=$work/root
say "building the host (some minutes, once)"
unshare --mount mmdebstrap --quiet --variant=minbase --dpkgopt=force-unsafe-io \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
    --aptopt='APT::Install-Recommends "false"' \
    --include=vagrant,vagrant-libvirt,make,sudo,procps,tini,socat,mount,dnsmasq-base,iptables,iproute2 \
    --include=libvirt-daemon,libvirt-daemon-log,libvirt-clients,qemu-system-x86,qemu-utils \
    --include=libvirt-daemon-driver-qemu,libvirt-daemon-driver-network,libvirt-daemon-driver-storage \
    trixie "$root" "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $1 trixie main" </dev/null >&2
chroot "$root" useradd --create-home --uid 1000 --groups libvirt user
echo 'user ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/user"
# It runs in namespaces, without control groups or security modules of its own.
printf '%s\n' 'security_driver = "none"' 'cgroup_controllers = []' 'namespaces = []' 'remember_owner = 0' \
    'stdio_handler = "file"' >"$root/etc/libvirt/qemu.conf"
echo 'firewall_backend = "iptables"' >"$root/etc/libvirt/network.conf"
printf '%s\n' 'auth_unix_ro = "none"' 'auth_unix_rw = "none"' 'unix_sock_group = "libvirt"' \
    'unix_sock_rw_perms = "0770"' >"$root/etc/libvirt/libvirtd.conf"
echo '127.0.0.1 localhost host' >"$root/etc/hosts"
: >"$root/etc/resolv.conf"
mv "$root" "$result"
echo "$result"
