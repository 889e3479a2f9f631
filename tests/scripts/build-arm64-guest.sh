#!/bin/sh
# Builds a small Debian for arm64 once, and prints its directory. There, `boot QEMU_OPTION...` starts it in QEMU,
# where it runs the script `job` of its second disk and reports the exit code on the console. Called by `make arm64`.
set -eu

release=bookworm
packages='usr-is-merged,mawk,systemd,systemd-sysv,kmod,iproute2,e2fsprogs,mount'
kernel=linux-image-cloud-arm64
# The initrd loads these. All other modules are loaded on demand.
early='virtio_pci virtio_blk virtio_net crc32c_generic ext4'
megabytes=1024
cache=${XDG_CACHE_HOME:-/var/cache}/weft/arm64-guest
. "$(dirname "$0")/../../deploy/cache.sh"

# shellcheck disable=SC2046 # one word per package
install_packages $(missing_packages <<'PROGRAMS'
qemu-system-aarch64 qemu-system-arm
mmdebstrap mmdebstrap
mke2fs e2fsprogs
cpio cpio
modprobe kmod
PROGRAMS
)
# This script is the configuration.
guest=$cache/$release-$(sha256sum <"$0" | cut -c1-16)
done_if_there "$guest"
[ "$(id -u)" = 0 ] || fail "run it as root"

lock_cache
done_if_there "$guest"
make_work_dir
root=$work/root made=$work/made initrd=$work/initrd
mkdir -p "$made" "$work/extra" "$initrd/bin" "$initrd/early" "$initrd/root" "$initrd/dev"

# Packages are only unpacked here. The guest installs them itself, so this machine needs no binfmt handler.
say "downloading Debian $release for arm64"
cat >"$work/download" <<EOF
#!/bin/sh
set -eu
mkdir "\$1/packages"
cp "\$1"/var/cache/apt/archives/*.deb "\$1/packages"
export APT_CONFIG="\$MMDEBSTRAP_APT_CONFIG"
cd "$work/extra"
apt-get download -qq -o APT::Sandbox::User=root busybox-static \$(apt-cache depends $kernel | sed -n 's/^ *Depends: //p')
EOF
chmod 755 "$work/download"
# shellcheck disable=SC2016 # for the hook's shell
mmdebstrap --quiet --variant=extract --architectures=arm64 --skip=check/qemu --include='?essential' --include="$packages" \
    --setup-hook='for dir in bin sbin lib; do mkdir -p "$1/usr/$dir" && ln -s "usr/$dir" "$1/$dir"; done' \
    --extract-hook="$work/download" "$release" "$root" >&2 </dev/null || fail "mmdebstrap failed"
for package in "$work"/extra/*.deb; do
    dpkg-deb -x "$package" "$work/extra"
done

version=$(ls "$work/extra/lib/modules")
depmod -b "$work/extra" "$version"
mv "$work/extra/boot/vmlinuz-$version" "$made/vmlinuz"
mv "$work/extra/bin/busybox" "$initrd/bin"
for module in $early; do
    modprobe -d "$work/extra" -S "$version" --show-depends "$module"
done | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r path; do
    cp "$path" "$initrd/early"
    basename "$path"
done >"$initrd/early/order"
mv "$work/extra/lib/modules" "$root/usr/lib"
cat >"$initrd/init" <<'EOF'
#!/bin/busybox sh
set -e
while read -r module; do
    /bin/busybox insmod "/early/$module"
done </early/order
/bin/busybox mount -t devtmpfs none /dev
/bin/busybox mount -t ext4 /dev/vda /root
/bin/busybox mount --move /dev /root/dev
exec /bin/busybox switch_root /root "${1:-/sbin/init}"
EOF
chmod 755 "$initrd/init"
(cd "$initrd" && find . | cpio -o -H newc --quiet | gzip -1) >"$made/initrd"

mkdir -p "$root/etc/systemd/system" "$root/etc/dpkg/dpkg.cfg.d"
echo 'path-exclude=/usr/share/locale/*' >"$root/etc/dpkg/dpkg.cfg.d/small"
cat >"$root/etc/systemd/system/weft-rig.service" <<'EOF'
[Unit]
Description=Runs the job of a test

[Service]
ExecStart=/bin/sh -c '{ mount -o ro /dev/vdb /mnt && sh -eux /mnt/job; echo "job exited with $$?"; } >/dev/console 2>&1'

[Install]
WantedBy=multi-user.target
EOF
cat >"$root/packages/install" <<'EOF'
#!/bin/sh
set -eu
export PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive
mkdir -p /proc /sys
mount -t proc none /proc
ln -s mawk /usr/bin/awk
# In any order, since all files are already there. Only the users must come first.
dpkg --force-depends,unsafe-io --install /packages/base-passwd_*.deb
dpkg --force-depends,unsafe-io --install /packages/*.deb
systemctl enable weft-rig.service
systemctl mask getty.target
rm -r /packages
sync
echo "Debian is installed"
echo o >/proc/sysrq-trigger
sleep infinity
EOF
cat >"$made/boot" <<'EOF'
#!/bin/sh
# The processor is that of common ARM servers. INIT names another first process than systemd.
here=$(dirname "$0")
exec qemu-system-aarch64 -machine virt -cpu neoverse-n1 -m 768 -nodefaults -no-user-config -no-reboot \
    -display none -serial stdio -kernel "$here/vmlinuz" -initrd "$here/initrd" \
    -append "console=ttyAMA0 quiet panic=-1 -- ${INIT:-}" -drive "if=virtio,format=raw,file=$here/disk" "$@"
EOF
chmod 755 "$root/packages/install" "$made/boot"
mke2fs -q -t ext4 -d "$root" "$made/disk" "${megabytes}M" >&2

say "installing Debian in an emulated machine (some minutes, once)"
INIT=/packages/install "$made/boot" >"$work/console" 2>&1 </dev/null || true
grep -q '^Debian is installed' "$work/console" || fail "the installation failed: $(tail -n 30 "$work/console")"
mv "$made" "$guest"
echo "$guest"
