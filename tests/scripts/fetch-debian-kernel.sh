#!/bin/sh
# Fetches Debian's kernel with its modules, for guests in QEMU, once per version, and prints where
# they lie: `vmlinuz`, `initrd` (finds the root by 9p and goes on there) and `modules` (for
# /lib/modules). Not its kernel for clouds, which has no 9p. `--cached` fetches nothing: it prints what
# is there, or fails. WEFT_DEBIAN_KERNEL names a directory like it that is to be used as it is.
set -eu

meta=linux-image-amd64
cache=${XDG_CACHE_HOME:-/var/cache}/weft/debian

# What the root needs before modules can be loaded from it; all others are loaded on demand.
early='virtio_pci virtio_blk virtio_net 9pnet_virtio 9p ext4'

. "$(dirname "$0")/../../deploy/cache.sh"

if [ -n "${WEFT_DEBIAN_KERNEL:-}" ]; then
    [ -e "$WEFT_DEBIAN_KERNEL/vmlinuz" ] || fail "WEFT_DEBIAN_KERNEL names $WEFT_DEBIAN_KERNEL, where no vmlinuz is"
    echo "$WEFT_DEBIAN_KERNEL"
    exit 0
fi

# This script is a part of what it makes.
hash=$(sha256sum <"$0" | cut -c1-16)
newest() {
    ls -td "$cache"/*-"$hash" 2>/dev/null | head -1
}
done_if_there "$(newest)"
[ "${1:-}" != --cached ] ||
    fail "it is not here yet: run tests/scripts/fetch-debian-kernel.sh (a minute, once), or name one in WEFT_DEBIAN_KERNEL"

needs='
qemu-system-x86_64  qemu-system-x86
busybox             busybox-static
cpio                cpio
modprobe            kmod
'
# shellcheck disable=SC2046 # one word per package
install_packages $(echo "$needs" | missing_packages)
# Not another program of that name, which may need libraries: it runs where there are none.
cmp -s "$(command -v busybox)" /bin/busybox || fail "busybox is not Debian's: $(command -v busybox)"

lock_cache
done_if_there "$(newest)"
make_work_dir
# Downloads are made by a user of apt's own where there is one.
chmod 755 "$work"

# The name with its version: the other package only depends on it. The last is the newest.
image() {
    apt-cache depends "$meta" 2>/dev/null | sed -n 's/^ *Depends: *\(linux-image-[0-9].*-amd64\)$/\1/p' | tail -1
}
package=$(image)
[ -n "$package" ] || {
    apt-get update -qq </dev/null >&2
    package=$(image)
}
[ -n "$package" ] || fail "apt knows no $meta"
say "fetching $package (once)"
(cd "$work" && apt-get download -qq "$package" >/dev/null 2>"$work/apt.log") || {
    apt-get update -qq </dev/null >&2
    (cd "$work" && apt-get download -qq "$package" >&2) || fail "$package cannot be fetched"
}
dpkg-deb -x "$work"/*.deb "$work/package"
release=$(ls "$work/package/lib/modules")
depmod -b "$work/package" "$release"

made=$work/made
mkdir -p "$made" "$work/root/bin" "$work/root/early" "$work/root/machine" "$work/root/dev"
mv "$work/package/boot/vmlinuz-$release" "$made/vmlinuz"

cp /bin/busybox "$work/root/bin/busybox"
for module in $early; do
    modprobe -d "$work/package" -S "$release" --show-depends "$module"
done | sed -n 's/^insmod \([^ ]*\).*/\1/p' | awk '!seen[$0]++' >"$work/order"
[ "$(grep -c '/9p\.ko\|/virtio_pci\.ko' "$work/order")" = 2 ] || fail "$package lacks what a guest's root needs"
while read -r path; do
    cp "$path" "$work/root/early/"
    basename "$path"
done <"$work/order" >"$work/root/early/order"
cat >"$work/root/init" <<'INIT'
#!/bin/busybox sh
# Started with the first process of the machine and its arguments, after what 9p needs.
set -e
while read -r module; do
    /bin/busybox insmod "/early/$module"
done </early/order
# The machine's own files, which do not change while a guest runs: what was read once may be kept.
/bin/busybox mount -t 9p -o trans=virtio,version=9p2000.L,ro,cache=loose,msize=524288 root /machine
exec /bin/busybox switch_root /machine "$@"
INIT
chmod 755 "$work/root/init"
(cd "$work/root" && find . | cpio -o -H newc --quiet | gzip -1) >"$made/initrd"
mv "$work/package/lib/modules" "$made/modules"

# Where it will be mounted: a guest cannot make a directory in the machine's root.
mkdir -p /lib/modules
version=$(basename "$work"/*.deb .deb | cut -d_ -f2 | sed 's/%3a/:/')
target=$cache/$release-$version-$hash
mv "$made" "$target"
echo "$target"
