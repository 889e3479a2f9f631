#!/bin/sh
# Builds a box for libvirt from Debian's packages, as root: build-box.sh SUITE [MIRROR] >FILE.
#
# It uses debootstrap, which most distributions have, and then the tools of the new system. It needs no loop device.
set -eu

self=$(realpath "$0")
# Home directories and /tmp are often mounted without the device files that debootstrap needs.
cache=/var/tmp
# shellcheck source=deploy/cache.sh
. "$(dirname "$self")/../cache.sh"
export PATH="$PATH:/usr/sbin:/usr/bin:/sbin:/bin" LC_ALL=C
unset TMPDIR
umask 022

disk_gigabytes=20
# The machines share the box, so Docker is downloaded and unpacked once instead of on each.
packages='linux-image-cloud-amd64 grub-pc-bin zstd systemd-sysv systemd-timesyncd udev dbus apparmor openssh-server sudo
    python3 python3-apt iproute2 nftables procps curl ca-certificates e2fsprogs fdisk xz-utils docker.io restic
    busybox-static'

install_debian() {
    debootstrap --arch=amd64 --variant=minbase --keyring=/usr/share/keyrings/debian-archive-keyring.gpg \
        "$suite" "$root" ${mirror:+"$mirror"}
    mount -t proc proc "$root/proc"
    cp /etc/hosts "$root/etc/hosts"
    printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
    chmod 755 "$root/usr/sbin/policy-rc.d"
    if [ "$suite" = bookworm ]; then
        packages="$packages ifupdown isc-dhcp-client"
    else
        packages="$packages systemd-resolved linux-sysctl-defaults docker-cli"
    fi
    chroot "$root" apt-get update -q
    # shellcheck disable=SC2086 # one word per package
    chroot "$root" apt-get install -q -y --no-install-recommends -o DPkg::Options::=--force-unsafe-io $packages
    chroot "$root" apt-get clean
    rm "$root/usr/sbin/policy-rc.d"
}

configure() {
    ssh-keygen -q -t ed25519 -N '' -C vagrant -f "$work/key"
    chroot "$root" useradd --create-home --shell /bin/bash vagrant
    install -D -m 600 "$work/key.pub" "$root/home/vagrant/.ssh/authorized_keys"
    chroot "$root" chown -R vagrant: /home/vagrant
    echo 'vagrant ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/vagrant"
    echo 'LABEL=root / ext4 defaults 0 1' >"$root/etc/fstab"
    printf '127.0.0.1 localhost\n::1 localhost\n127.0.0.2 box\n' >"$root/etc/hosts"
    echo box >"$root/etc/hostname"
    rm -f "$root/etc/resolv.conf"
    if [ "$suite" = bookworm ]; then
        : >"$root/etc/resolv.conf"
        printf 'auto lo\niface lo inet loopback\nallow-hotplug eth0\niface eth0 inet dhcp\n' >"$root/etc/network/interfaces"
    else
        printf '[Match]\nName=eth0\n[Network]\nDHCP=ipv4\n' >"$root/etc/systemd/network/80-eth0.network"
        ln -s ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
        chroot "$root" systemctl -q enable systemd-networkd systemd-resolved
    fi
    chroot "$root" systemctl -q mask apt-daily.timer apt-daily-upgrade.timer e2scrub_reap.service
    # Each machine makes its own ID.
    : >"$root/etc/machine-id"
    rm -f "$root/var/lib/dbus/machine-id"
}

# The disk has a boot loader, since libvirt's QEMU may not read a kernel in the user's home directory.
make_disk() {
    mkdir -p "$root/boot/grub"
    # The links follow upgrades of the kernel. The last two options are for slow, emulated machines.
    cat >"$root/boot/grub/grub.cfg" <<'END'
linux /vmlinuz root=LABEL=root ro console=ttyS0 quiet net.ifnames=0 no_timer_check systemd.default_timeout_start_sec=900
initrd /initrd.img
boot
END
    # /mnt/root shows the system without what is mounted in it.
    mount --bind "$work" "$root/mnt"
    truncate --size ${disk_gigabytes}G "$work/disk"
    echo 'start=1MiB, bootable' | chroot "$root" sfdisk --quiet /mnt/disk
    chroot "$root" mke2fs -q -F -t ext4 -L root -E offset=1048576,no_copy_xattrs -d /mnt/root /mnt/disk \
        $((disk_gigabytes * 1024 - 1))M
    chroot "$root" grub-mkimage --format i386-pc --prefix '(hd0,msdos1)/boot/grub' --output /mnt/core.img \
        biosdisk part_msdos ext2 normal linux
    # The boot code ends before the partition table, and loads GRUB from the sectors that follow it.
    dd if="$root/usr/lib/grub/i386-pc/boot.img" of="$work/disk" bs=440 count=1 conv=notrunc
    dd if="$work/core.img" of="$work/disk" bs=512 seek=1 conv=notrunc
    qemu-img convert -f raw -O qcow2 "$work/disk" "$work/box.img"
}

suite=${1:?usage: build-box.sh SUITE [MIRROR] >FILE} mirror=${2:-}
if [ $$ = 1 ]; then
    work=$3 root=$3/root
    say "1 of 2: downloading and installing Debian's packages" 2>&3
    install_debian
    configure
    say "2 of 2: writing the disk" 2>&3
    make_disk
    exit
fi

make_work_dir
# No mount or process outlives these namespaces, so the directory is safe to remove.
unshare --mount --pid --fork --kill-child --mount-proc "$self" "$suite" "$mirror" "$work" 3>&2 </dev/null >"$work/log" 2>&1 || {
    tail -n 20 "$work/log" >&2
    exit 1
}
rm -rf "$work/root" "$work/disk"
echo "{\"provider\": \"libvirt\", \"format\": \"qcow2\", \"virtual_size\": $disk_gigabytes}" >"$work/metadata.json"
cat >"$work/Vagrantfile" <<'END'
Vagrant.configure("2") do |config|
  config.ssh.private_key_path = "#{__dir__}/key"
  config.vm.provider("libvirt") { |machine| machine.random model: "random" }
end
END
tar -C "$work" -c metadata.json Vagrantfile key box.img
