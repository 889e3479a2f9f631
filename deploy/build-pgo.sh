#!/bin/sh
# Builds the programs with profile-guided optimisation (PGO), in target/pgo/release: builds them with counters, runs
# benches with them, and builds them again for what they did most. Called by `make` with PGO=1.
set -eu

cd "$(dirname "$0")/.."
. deploy/cache.sh
cargo=${CARGO:-cargo}
# The work of managers, workers and the HTTP router, for a few seconds each.
metrics=p1,p4,p5,p14,p21,p22
options='--no-peers --rounds 2 --seconds 3 --curve 10 --tasks 1000 --nodes 100'

[ "$(id -u)" = 0 ] || fail "the benches make network namespaces, so they need root"
host=$(rustc -vV | sed -n 's/^host: //p')
merge=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata
[ -x "$merge" ] || rustup component add llvm-tools ||
    fail "this Rust lacks llvm-profdata: install the component llvm-tools of the same version"
target=$PWD/target/pgo
counts=$target/counts
profile=$target/weft.profdata

# build DIRECTORY FLAGS: because of --target, the flags are not for what only helps to build.
build() {
    RUSTFLAGS=$2 $cargo build --release --locked --target "$host" --target-dir "$target/$1" \
        --bin weft --bin weft-bench --bin weft-rig-init </dev/null
}

say "building twice, which takes half an hour on two cores"
# With relocated counters, processes count in the file itself, and a daemon that is killed loses nothing.
build counting "-Cprofile-generate=$counts -Cllvm-args=-runtime-counter-relocation"
counting=$target/counting/$host/release
if [ ! "$profile" -nt "$counting/weft" ]; then
    say "counting what the programs do in benches"
    rm -rf "$counts"
    mkdir "$counts"
    # shellcheck disable=SC2086 # several words
    LLVM_PROFILE_FILE=$counts/%m%c.profraw "$counting/weft-bench" $metrics $options --out "$target/bench" >/dev/null ||
        fail "the benches failed, so it is not known what to optimise for"
    # The padding behind such files is missing.
    for file in "$counts"/*; do
        truncate -s +8 "$file"
    done
    # It warns of each function that processes which ended by themselves have counted in more detail.
    "$merge" merge -o "$profile.new" "$counts"/* 2>"$target/merge.log" ||
        fail "the counts cannot be read: $(tail -1 "$target/merge.log")"
    # Cargo does not notice another profile.
    rm -rf "$target/optimised"
    mv "$profile.new" "$profile"
fi
# Processes that are killed record no values, such as the targets of calls. LLVM would warn of it for each function.
build optimised "-Cprofile-use=$profile -Awarnings"
ln -sfn "optimised/$host/release" "$target/release"
