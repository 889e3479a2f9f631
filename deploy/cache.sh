# Helpers for the scripts that build a large artifact. Most of them cache it once per machine, and print its path.
# They source this file. Their cache keys depend on their own text, not on this file.
# shellcheck shell=sh

script=$(basename "$0" .sh)
export DEBIAN_FRONTEND=noninteractive

say() {
    echo "$script: $*" >&2
}

fail() {
    say "$*"
    exit 1
}

# done_if_there PATH: prints the path and exits, if it exists.
done_if_there() {
    if [ -n "$1" ] && [ -e "$1" ]; then
        echo "$1"
        exit 0
    fi
}

# Reads lines of a program and its package, and prints the packages of the programs that are missing.
missing_packages() {
    while read -r program package; do
        [ -z "$program" ] || command -v "$program" >/dev/null 2>&1 || printf '%s ' "$package"
    done
}

# install_packages PACKAGE...: updates the package lists only if the first attempt fails.
install_packages() {
    [ $# -gt 0 ] || return 0
    [ "$(id -u)" = 0 ] || fail "these packages are missing: $*"
    say "installing $*"
    apt-get install -y -o DPkg::Lock::Timeout=600 -qq --no-install-recommends "$@" </dev/null >/dev/null 2>&1 || {
        apt-get update -qq </dev/null >&2
        apt-get install -y -o DPkg::Lock::Timeout=600 -qq --no-install-recommends "$@" </dev/null >&2
    }
}

# lock_cache: takes an exclusive lock, since a concurrent run may be building the same artifact.
lock_cache() {
    mkdir -p "$cache"
    exec 9>"$cache/.lock"
    flock 9
}

# make_work_dir: creates $work in the cache, and removes it when the script exits.
make_work_dir() {
    work=$(mktemp -d "$cache/make.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    trap 'exit 1' INT TERM HUP
}

# cpu_of ARCHITECTURE: translates Debian's name to that of compilers and QEMU.
cpu_of() {
    case $1 in
    amd64) echo x86_64 ;;
    arm64) echo aarch64 ;;
    *) fail "the architecture must be amd64 or arm64, not \"$1\"" ;;
    esac
}

# Prints Debian's name of this machine's processor.
native_architecture() {
    case $(uname -m) in
    x86_64) echo amd64 ;;
    aarch64 | arm64) echo arm64 ;;
    *) dpkg --print-architecture 2>/dev/null || uname -m ;;
    esac
}

# need_space DIRECTORY MEGABYTES PURPOSE
need_space() {
    available=$(df -Pm "$1" | awk 'NR == 2 { print $4 }')
    [ "$available" -ge "$2" ] || fail "$3 needs $2 MB in $1, and $available MB are free: make room, and run this again"
}

# architecture_of BINARY: prints Debian's name. Binaries for other processors are never cross-compiled.
architecture_of() {
    case $(LC_ALL=C readelf --file-header "$1" | sed -n 's/^ *Machine: *//p') in
    '') fail "$1 is not a Linux program" ;;
    *X86-64) echo amd64 ;;
    AArch64) echo arm64 ;;
    *) dpkg --print-architecture ;;
    esac
}

is_static() {
    ! readelf --dynamic "$1" | grep -q NEEDED
}
