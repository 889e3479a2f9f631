#!/bin/sh
# Builds the binaries with profile-guided optimization (PGO), in target/pgo/release: builds them instrumented, runs
# benchmarks to collect a profile, and rebuilds them with it. Called by `make` with PGO=1.
set -eu

cd "$(dirname "$0")/../.."
. deploy/cache.sh
cargo=${CARGO:-cargo}
# Workloads for managers, workers and the HTTP router, for a few seconds each.
metrics=p1,p4,p5,p14,p21,p22
options='--no-peers --rounds 2 --seconds 3 --curve 10 --tasks 1000 --nodes 100'

[ "$(id -u)" = 0 ] || fail "the benchmarks create network namespaces, so they need root"
host=$(rustc -vV | sed -n 's/^host: //p')
merge=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata
[ -x "$merge" ] || rustup component add llvm-tools ||
    fail "this Rust toolchain lacks llvm-profdata: install the component llvm-tools of the same version"
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")/pgo
counts=$target/counts
profile=$target/weft.profdata

# build DIRECTORY FLAGS: because of --target, the flags do not apply to build scripts and proc macros.
build() {
    RUSTFLAGS=$2 $cargo build --release --locked --target "$host" --target-dir "$target/$1" \
        --bin weft --bin weft-bench --bin weft-rig-init </dev/null
}

say "building twice, which takes half an hour on two cores"
# With relocated counters, processes update the profile file directly, so a killed daemon loses no counts.
build counting "-Cprofile-generate=$counts -Cllvm-args=-runtime-counter-relocation"
counting=$target/counting/$host/release
if [ ! "$profile" -nt "$counting/weft" ]; then
    say "running benchmarks to collect a profile"
    rm -rf "$counts"
    mkdir "$counts"
    # shellcheck disable=SC2086 # several arguments
    LLVM_PROFILE_FILE=$counts/%m%c.profraw "$counting/weft-bench" $metrics $options --out "$target/bench" >/dev/null ||
        fail "the benchmarks failed, so there is no profile"
    # Files that are written this way lack their trailing padding.
    for file in "$counts"/*; do
        truncate -s +8 "$file"
    done
    # It warns about each function for which processes that exited normally recorded more detail.
    "$merge" merge -o "$profile.new" "$counts"/* 2>"$target/merge.log" ||
        fail "cannot merge the profiles: $(tail -1 "$target/merge.log")"
    # Cargo does not detect a changed profile.
    rm -rf "$target/optimised"
    mv "$profile.new" "$profile"
fi
# Processes that are killed record no values, such as call targets. LLVM would warn about that for each function.
build optimised "-Cprofile-use=$profile -Awarnings"
ln -sfn "optimised/$host/release" "$target/release"
