#!/bin/sh
# Builds a part of the emulated trial from Debian's packages, once, and prints its path:
#   build.sh host         the root of a computer with Vagrant, libvirt, QEMU and Ansible
#   build.sh box SUITE    a box with Debian's own kernel, and in apt/ the packages that its machines may install
set -eu

self=$(realpath "$0")
cache=${XDG_CACHE_HOME:-/var/cache}/weft/vagrant
# shellcheck source=deploy/cache.sh
. "$(dirname "$self")/../../deploy/cache.sh"

# bootstrap SUITE DIRECTORY OPTION...
bootstrap() {
    suite=$1 root=$2
    shift 2
    # shellcheck disable=SC2016 # apt expands it
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | sort -u | sed -n 1p)
    [ -n "$mirror" ] || fail "apt knows no mirror of Debian: run apt-get update"
    unshare --mount mmdebstrap --quiet --variant=minbase --dpkgopt=force-unsafe-io \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' "$@" "$suite" "$root" \
        "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" </dev/null >&2
}

# Debian 13, since the QEMU of Debian 12 may conflict with what this machine has.
build_host() {
    bootstrap trixie "$1" --include=vagrant,vagrant-libvirt,ansible-core,openssh-client,curl,make,procps,tini,busybox \
        --include=libvirt-daemon,libvirt-daemon-log,libvirt-clients,qemu-system-x86,qemu-utils,mount,xz-utils \
        --include=libvirt-daemon-driver-qemu,libvirt-daemon-driver-network,libvirt-daemon-driver-storage \
        --include=dnsmasq-base,iptables,iproute2
    # It runs in namespaces, without control groups or security modules of its own.
    printf '%s\n' 'user = "root"' 'group = "root"' 'security_driver = "none"' 'cgroup_controllers = []' \
        'namespaces = []' 'remember_owner = 0' 'stdio_handler = "file"' >"$1/etc/libvirt/qemu.conf"
    echo 'firewall_backend = "iptables"' >"$1/etc/libvirt/network.conf"
    printf 'auth_unix_%s = "none"\n' ro rw >"$1/etc/libvirt/libvirtd.conf"
    echo '127.0.0.1 localhost host' >"$1/etc/hosts"
    : >"$1/etc/resolv.conf"
}

# configure ROOT SUITE BOX: a hook of mmdebstrap. Debian 12 gets ifupdown, and later ones networkd.
configure() {
    root=$1 box=$3
    mkdir -p "$box/apt/partial"
    # shellcheck disable=SC2046 # one package or none
    APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get install -qq --download-only -o Dir::Cache::Archives="$box/apt" \
        docker.io restic ca-certificates busybox-static needrestart $([ "$2" = bookworm ] || echo docker-cli)
    # An epoch is encoded in the name of a file, which a URL would encode again.
    (cd "$box/apt" && for file in *%*; do mv "$file" "$(echo "$file" | tr % _)"; done && dpkg-scanpackages . >Packages)
    chroot "$root" useradd --create-home --shell /bin/bash vagrant
    install -D -m 600 "$box/key.pub" "$root/home/vagrant/.ssh/authorized_keys"
    chroot "$root" chown -R vagrant: /home/vagrant
    echo 'vagrant ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/vagrant"
    echo '/dev/vda / ext4 defaults 0 1' >"$root/etc/fstab"
    printf '127.0.0.1 localhost\n::1 localhost\n127.0.0.2 box\n' >"$root/etc/hosts"
    echo box >"$root/etc/hostname"
    if [ "$2" = bookworm ]; then
        : >"$root/etc/resolv.conf"
        printf 'auto lo\niface lo inet loopback\nallow-hotplug eth0\niface eth0 inet dhcp\n' >"$root/etc/network/interfaces"
    else
        printf '[Match]\nName=eth0\n[Network]\nDHCP=ipv4\n' >"$root/etc/systemd/network/80-eth0.network"
        ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
        chroot "$root" systemctl -q enable systemd-networkd systemd-resolved
    fi
    chroot "$root" systemctl -q mask apt-daily.timer apt-daily-upgrade.timer e2scrub_reap.service
}

# build_box DIRECTORY SUITE
build_box() {
    box=$1 network=systemd-resolved,linux-sysctl-defaults
    [ "$2" != bookworm ] || network=ifupdown,isc-dhcp-client
    mkdir "$box"
    ssh-keygen -q -t ed25519 -N '' -C vagrant -f "$box/key"
    bootstrap "$2" "$work/root" --include=linux-image-cloud-amd64,zstd,systemd-sysv,udev,dbus,apparmor,openssh-server \
        --include="sudo,python3,python3-apt,iproute2,nftables,procps,curl,e2fsprogs,xz-utils,$network" \
        --customize-hook="'$self' configure \"\$1\" $2 '$box'"
    # The package lists stay empty, as in a fresh image.
    echo "deb [trusted=yes] http://10.92.0.1/ ./" >"$root/etc/apt/sources.list"
    rm "$root/etc/dpkg/dpkg.cfg.d/99mmdebstrap"
    : >"$root/etc/machine-id"
    cp "$root"/boot/vmlinuz-* "$box/kernel"
    cp "$root"/boot/initrd.img-* "$box/initrd"
    mke2fs -q -t ext4 -d "$root" "$work/disk" 10G >&2
    qemu-img convert -O qcow2 "$work/disk" "$box/box.img"
    echo '{"provider": "libvirt", "format": "qcow2", "virtual_size": 10}' >"$box/metadata.json"
    # The box has all that emulation needs, so the Vagrantfile of `make up` is tried as it is.
    cat >"$box/Vagrantfile" <<'END'
Vagrant.configure("2") do |config|
  config.ssh.private_key_path = "#{__dir__}/key"
  config.vm.provider "libvirt" do |machine|
    machine.driver = "qemu"
    machine.cpu_mode = "custom"
    machine.cpu_model = "qemu64"
    machine.graphics_type = "none"
    machine.kernel = "#{__dir__}/kernel"
    machine.initrd = "#{__dir__}/initrd"
    machine.cmd_line = "root=/dev/vda ro console=ttyS0 quiet net.ifnames=0 mitigations=off no_timer_check " \
      "init_on_alloc=0 systemd.default_timeout_start_sec=900"
    machine.random model: "random"
  end
end
END
}

case ${1:-} in
configure) shift && configure "$@" && exit ;;
host | box) ;;
*) fail "usage: build.sh host | box SUITE" ;;
esac
# This script is the configuration.
result=$cache/${2:-$1}-$(sha256sum <"$self" | cut -c1-16)
done_if_there "$result"
[ "$(id -u)" = 0 ] || fail "run it as root"
# shellcheck disable=SC2046 # one word per package
install_packages $(printf '%s\n' 'mmdebstrap mmdebstrap' 'qemu-img qemu-utils' 'dpkg-scanpackages dpkg-dev' \
    'ssh-keygen openssh-client' 'mke2fs e2fsprogs' | missing_packages)
lock_cache
done_if_there "$result"
make_work_dir
say "building the $* (some minutes, once)"
if [ "$1" = host ]; then build_host "$work/result"; else build_box "$work/result" "${2:?which suite?}"; fi
mv "$work/result" "$result"
echo "$result"
