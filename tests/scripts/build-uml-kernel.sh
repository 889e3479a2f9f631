#!/bin/sh
# Builds the kernel of the rig's guests (user-mode Linux) from Debian's source package, once per
# configuration, and prints where it lies. `--cached` builds nothing: it prints what is there, or fails.
# WEFT_UML_KERNEL names a kernel that is to be used as it is.
set -eu

# Since 6.16, user-mode Linux runs the programs of a guest in half of the processor time. Debian's backports
# have a kernel like that; where they cannot be had, the one of the machine's own release will do.
suite=trixie-backports
keys=/usr/share/keyrings/debian-archive-keyring.gpg
deploy=$(cd "$(dirname "$0")/../../deploy" && pwd)
config=$deploy/rig/uml/uml.config
cache=${XDG_CACHE_HOME:-/var/cache}/weft/uml
. "$deploy/cache.sh"

if [ -n "${WEFT_UML_KERNEL:-}" ]; then
    [ -x "$WEFT_UML_KERNEL" ] || fail "WEFT_UML_KERNEL names $WEFT_UML_KERNEL, which is no program"
    echo "$WEFT_UML_KERNEL"
    exit 0
fi

# This script is a part of the configuration: it says which source, and may change it.
hash=$(cat "$config" "$0" | sha256sum | cut -c1-16)
newest() {
    ls -t "$cache"/*-"$hash"/linux 2>/dev/null | head -1
}
done_if_there "$(newest)"
[ "${1:-}" != --cached ] ||
    fail "it is not built yet: run tests/scripts/build-uml-kernel.sh (some minutes, once), or name one in WEFT_UML_KERNEL"

needs='
cc       gcc
make     make
flex     flex
bison    bison
bc       bc
m4       m4
xz       xz-utils
perl     perl
'
# shellcheck disable=SC2046 # one word per package
install_packages $(echo "$needs" | missing_packages)

lock_cache
done_if_there "$(newest)"
make_work_dir
# Downloads are made by a user of apt's own where there is one.
chmod 755 "$work"
log=$work/build.log

# unpack DIR OPTION...: fetches the newest kernel source that apt knows with these options, and unpacks it in DIR.
unpack() {
    dir=$1
    shift
    mkdir -p "$dir"
    package=$(apt-cache "$@" depends linux-source 2>/dev/null |
        sed -n 's/^ *Depends: *\(linux-source-[0-9.]*\)$/\1/p' | tail -1)
    [ -n "$package" ] || return 1
    (cd "$dir" && apt-get "$@" download -qq "$package" >"$log" 2>&1) || return 1
    version=$(dpkg-deb -f "$dir/$package"_*.deb Version)
    dpkg-deb -x "$dir/$package"_*.deb "$dir" && tar -xJf "$dir/usr/src/$package.tar.xz" -C "$dir" || return 1
    tree=$dir/$package
}

# unpack_newer DIR: the same from $suite, at the mirror that the machine uses. Its lists stay as they are.
unpack_newer() {
    # shellcheck disable=SC2016 # apt fills it in
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | sort -u | head -1)
    [ -n "$mirror" ] && [ -e "$keys" ] || return 1
    apt=$1/apt
    mkdir -p "$apt/lists/partial" "$apt/cache/archives/partial"
    echo "deb [signed-by=$keys] $mirror $suite main" >"$apt/sources.list"
    set -- "$1" -o "Dir::Etc::SourceList=$apt/sources.list" -o Dir::Etc::SourceParts=- \
        -o "Dir::State::Lists=$apt/lists" -o "Dir::Cache=$apt/cache"
    dir=$1
    shift
    apt-get "$@" update -qq >"$log" 2>&1 </dev/null && unpack "$dir" "$@"
}

# build TREE: configures and builds a kernel there.
build() {
    # A process's vector registers are read and written as a whole, whose size is the processor's. Older kernels
    # have room for 2,696 bytes. With AMX they are 11,008, and not even the first process starts.
    sed -i 's/\(DEFINE_LONGS(HOST_FP_SIZE, \)2696)/\112288)/' "$1/arch/x86/um/user-offsets.c"
    KCONFIG_ALLCONFIG=$config make -C "$1" ARCH=um allnoconfig >"$log" 2>&1 || return 1
    grep '^CONFIG_' "$config" | while read -r line; do
        name=${line%%=*}
        # A kernel may not know it any more, or not yet.
        grep -qxF "$line" "$1/.config" || ! grep -rqxE --include="Kconfig*" "(menu)?config ${name#CONFIG_}" "$1" || {
            echo "the kernel does not take $line: a line it depends on is missing from $config" >"$log"
            return 1
        }
    done && make -C "$1" ARCH=um -j"$(nproc)" linux >"$log" 2>&1
}

built=
for from in unpack_newer unpack; do
    $from "$work/$from" || {
        say "no kernel source by $from: $(tail -1 "$log" 2>/dev/null)"
        continue
    }
    say "building $package $version (some minutes, once)"
    build "$tree" && built=$tree && break
    tail -20 "$log" >&2
    say "$package $version cannot be built"
done
[ -n "$built" ] || fail "there is no kernel for guests: name one in WEFT_UML_KERNEL"

kernel=$cache/$version-$hash/linux
mkdir -p "$(dirname "$kernel")"
strip -o "$kernel.new" "$built/linux"
mv "$kernel.new" "$kernel"
echo "$kernel"
