#!/bin/sh
# Builds `weft` as a static binary for Linux, and prints its path: build-static.sh [amd64|arm64].
set -eu

deploy=$(cd "$(dirname "$0")/.." && pwd)
. "$deploy/cache.sh"
: "${CARGO:=cargo}" "${CARGO_TARGET_DIR:=$deploy/../target}"

CARGO=$CARGO "$deploy/requirements.sh" static
architecture=${1:-$(native_architecture)}
cpu=$(cpu_of "$architecture")
flags='-C target-feature=+crt-static'
if [ "$architecture" = arm64 ]; then
    # jemalloc aborts on a kernel with larger pages than it was built for, such as that of a Raspberry Pi 5.
    export JEMALLOC_SYS_WITH_LG_PAGE=16
    # Debian's static libm reaches only 4,096 entries of the global offset table, which position-independent code
    # can fill. Rust links a static binary for arm64 to a fixed address anyway.
    flags="$flags -C relocation-model=static"
fi
target=$cpu-unknown-linux-gnu
cc=$cpu-linux-gnu-gcc
if [ "$architecture" = "$(native_architecture)" ]; then
    cc=cc
elif ! command -v "$cc" >/dev/null 2>&1; then
    command -v apt-get >/dev/null ||
        fail "building for $architecture needs $cc: see \"Building a release\" in docs/start/installing.md"
    install_packages "gcc-$(echo "$cpu" | tr _ -)-linux-gnu" "libc6-dev-$architecture-cross"
fi
[ -d "$(rustc --print target-libdir --target "$target")" ] || rustup target add "$target" >&2 ||
    fail "Rust has no standard library for $target"

mkdir -p "$CARGO_TARGET_DIR/$target"
built=$(cd "$CARGO_TARGET_DIR/$target" && pwd)
[ -d "$built/release" ] || need_space "$built" 3072 'the build'
say "building Weft for $architecture; the first optimized build takes up to 40 minutes on two cores"
"$cc" -O2 -fPIE -c -o "$built/static-nss.o" "$deploy/release/static-nss.c"
cd "$deploy/.."
env "CARGO_TARGET_$(echo "$target" | tr a-z- A-Z_)_LINKER=$cc" RUSTFLAGS="${RUSTFLAGS:-} $flags" \
    "$CARGO" rustc --release --locked --package weft --bin weft --target "$target" \
    -- -C "link-arg=$built/static-nss.o" >&2
echo "$built/release/weft"
