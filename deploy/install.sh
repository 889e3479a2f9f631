#!/bin/sh
# Installs Weft from a release: a directory, or the URL of one, with SHA256SUMS and the files that it lists.
# A second run changes nothing, or finishes an interrupted one. `weft node add`, the Ansible role and
# the files for cloud-init run this script too.
set -eu

# `make dist RELEASE_URL=...` fills this in.
release_url=''

program=/usr/bin/weft
units=/etc/systemd/system
# A new machine often installs its updates for some minutes after the first boot.
lock_seconds=600
# The size of a download is unknown until it is complete. This is about twice the largest file.
download_kilobytes=102400

usage() {
    cat <<USAGE
Usage: sh install.sh [--from DIRECTORY|URL|FILE.deb] [OPTIONS]

Installs Weft and starts its daemon: the Debian package where possible, and otherwise the binary.

  --from          Where the release is, or a package [default: ${release_url:-the directory of this script}]
  --with-engine   Also start a container engine, and install Docker if there is none
  --with-restic   Also install restic, for backups
  --without-weft  Install only those
  --client        Install only the program, without a daemon: as $program for root, otherwise in ~/.local/bin
USAGE
}

say() {
    printf 'install.sh: %s\n' "$*"
}

fail() {
    say "$*" >&2
    exit 1
}

has() {
    command -v "$1" >/dev/null 2>&1
}

read_arguments() {
    from=$release_url client=false engine=false restic=false weft=true
    while [ $# -gt 0 ]; do
        case $1 in
        --client) client=true ;;
        --with-engine) engine=true ;;
        --with-restic) restic=true ;;
        --without-weft) weft=false ;;
        --from=?*) from=${1#*=} ;;
        --from)
            [ -n "${2:-}" ] || fail "--from needs a directory or a URL"
            from=$2
            shift
            ;;
        -h | --help) usage && exit 0 ;;
        *) usage >&2 && exit 2 ;;
        esac
        shift
    done
    ! { $client && { $engine || $restic || ! $weft; }; } || fail "--client takes no other option but --from"
    if $weft && [ -z "$from" ]; then
        from=$(dirname -- "$0")
        { [ -f "$0" ] && [ -f "$from/SHA256SUMS" ]; } || fail "name the release with --from DIRECTORY or --from URL"
    fi
    case $from in
    http://* | https://* | /*) ;;
    *) from=$PWD/$from ;;
    esac
    from=${from%/}
}

check_machine() {
    [ "$(uname -s)" = Linux ] ||
        fail "releases are for Linux, and this is $(uname -s): build the client with \"cargo install\""
    case $(uname -m) in
    x86_64) architecture=amd64 ;;
    aarch64 | arm64) architecture=arm64 ;;
    *) fail "releases are for amd64 and arm64, and this processor is $(uname -m): build Weft from source" ;;
    esac
    has sha256sum || fail "sha256sum is missing: install coreutils"
    if $client; then
        [ "$(id -u)" = 0 ] || program=${HOME:?}/.local/bin/weft
    else
        [ "$(id -u)" = 0 ] || fail "the daemon needs root: run this with sudo, or with --client for the program alone"
        [ -d /run/systemd/system ] || fail "the daemon needs systemd, which is not running: --client installs the program alone"
    fi
}

# need_space DIRECTORY KILOBYTES
need_space() {
    free=$(df -Pk "$1" | awk 'NR == 2 { print $4 }')
    [ "$free" -ge "$2" ] ||
        fail "$1 has $((free / 1024)) MB free, and $(($2 / 1024 + 1)) MB are needed: make room, and run this again"
}

# fetch NAME: sets $file to the path of that file of the release.
fetch() {
    case $from in
    /*)
        file=$from/$1
        { [ -f "$file" ] && [ -r "$file" ]; } || fail "cannot read $file: is $from a complete release?"
        return
        ;;
    esac
    file=$work/$1
    need_space "$work" "$download_kilobytes"
    say "downloading $from/$1"
    if has curl; then
        curl --fail --silent --show-error --location --retry 3 --connect-timeout 30 --speed-time 60 \
            --output "$file" "$from/$1"
    elif has wget; then
        wget -q -T 60 -O "$file" "$from/$1"
    else
        fail "cannot download without curl or wget: install one, or copy the release here and use --from DIRECTORY"
    fi || fail "cannot download $from/$1: check the address and the network"
}

# listed SUFFIX: prints the checksum and the name of each weft_VERSION_SUFFIX in the release.
listed() {
    sed -n "s/^\([0-9a-f]\{64\}\) [ *]\(weft_[0-9A-Za-z.+~-]*_$1\)\$/\1 \2/p" "$sums"
}

# fetch_verified SUFFIX
fetch_verified() {
    # shellcheck disable=SC2046 # a checksum and a name
    set -- $(listed "$1")
    [ $# -gt 0 ] || fail "$from/SHA256SUMS lists no file that this machine ($architecture) can install"
    [ $# = 2 ] || fail "$from/SHA256SUMS lists both $2 and $4: a release has one version"
    fetch "$2"
    [ "$(sha256sum <"$file" | cut -d' ' -f1)" = "$1" ] ||
        fail "$2 does not match its checksum, so nothing was installed: get the release again"
}

# package_field FIELD PACKAGE: prints nothing if dpkg does not know the package.
package_field() {
    dpkg-query -W -f "\${$1}\n" "$2" 2>/dev/null | head -n 1
}

is_installed() {
    [ "$(package_field db:Status-Status "$1")" = installed ]
}

# Other distributions have dpkg as a mere tool, and a 64-bit kernel may run a 32-bit system.
takes_package() {
    is_installed dpkg && [ "$(dpkg --print-architecture)" = "$architecture" ]
}

# when_unlocked COMMAND...: runs dpkg or apt-get, and again for as long as another program has their lock.
when_unlocked() {
    waited=0
    until "$@" >"$work/log" 2>&1; do
        # dpkg 1.22.7 and later name the other program instead.
        grep -Eq '(is|was) locked by|Could not get lock' "$work/log" || return 1
        [ "$waited" -lt "$lock_seconds" ] ||
            fail "another program has held dpkg's lock for $waited seconds: run this again when it has finished"
        [ "$waited" -gt 0 ] || say "waiting for another program that installs packages"
        sleep 2
        waited=$((waited + 2))
    done
}

fail_with_log() {
    tail -n 20 "$work/log" >&2
    fail "$*"
}

# Fails if a package is half unpacked.
finish_dpkg() {
    [ -n "$(ls /var/lib/dpkg/updates)$(dpkg --audit 2>/dev/null)" ] || return 0
    say "finishing an earlier run of dpkg"
    when_unlocked dpkg --force-confdef --force-confold --configure --pending
}

# The lists of a fresh image are empty or out of date, whatever their age. One broken repository does not matter if
# another has the packages.
update_lists() {
    ! $updated || return 0
    updated=true
    say "updating the package lists"
    when_unlocked apt-get update -q || true
}

apt_install() {
    when_unlocked apt-get install -q -y --no-remove --no-install-recommends --no-upgrade "$@"
}

# Docker CE, or Docker from somewhere else, must not be replaced by the distribution's.
needs_docker() {
    case $(package_field db:Status-Status docker.io) in
    '' | not-installed | config-files) ! has dockerd && ! has podman ;;
    installed) [ -n "$(dpkg --audit 2>/dev/null)" ] ;;
    esac
}

set_up_engine() {
    if needs_docker; then
        has apt-get || fail "there is no apt to install Docker with: install Docker or Podman, and run this again"
        finish_dpkg || when_unlocked apt-get install -q -y --no-remove --fix-broken || true
        update_lists
        # Only recommended, but Docker cannot start containers without the first where the kernel has AppArmor,
        # nor pull images without the second. Since Debian 13, the command line is a package of its own.
        set -- docker.io apparmor ca-certificates
        if apt-cache depends docker.io 2>/dev/null | grep -q 'Recommends: docker-cli$'; then
            set -- "$@" docker-cli
        fi
        say "installing Docker"
        apt_install "$@" || fail_with_log "cannot install Docker"
    fi
    # An engine that came another way may have other units. An interrupted installation may have left the socket.
    if { [ -S /var/run/docker.sock ] && docker version >/dev/null 2>&1; } || [ -S /run/podman/podman.sock ]; then
        return
    fi
    unit=podman.socket
    ! has dockerd || unit=docker.service
    say "starting $unit"
    systemctl enable --now $unit >"$work/log" 2>&1 || fail_with_log "cannot start $unit"
}

install_restic() {
    if ! has restic; then
        has apt-get || { say "there is no apt to install restic with" >&2 && return 1; }
        update_lists
        say "installing restic"
        apt_install restic || { tail -n 10 "$work/log" >&2 && return 1; }
    fi
    # Debian 11 and Ubuntu 22.04 have versions that cannot open the repositories.
    case $(restic version) in
    "restic 0."[0-9].* | "restic 0.1"[0-3].*)
        say "$(restic version | cut -d' ' -f1,2) is too old: install 0.14 or later from https://restic.net into /usr/local/bin" >&2
        return 1
        ;;
    esac
}

# has_dependencies LIST: for a list such as "libc6 (>= 2.34), mount".
has_dependencies() {
    echo "$1" | tr , '\n' | tr -d '()' | while read -r name relation version; do
        is_installed "$name" || exit 1
        [ -z "$relation" ] || dpkg --compare-versions "$(package_field Version "$name")" "$relation" "$version" || exit 1
    done
}

# Compares the files, since builds between two releases have the same version.
has_this_package() {
    is_installed weft && [ "$(package_field Version weft)" = "$(dpkg-deb --field "$file" Version)" ] &&
        dpkg-deb --info "$file" md5sums | grep -E ' (usr/bin|lib)/' | (cd / && md5sum -c >/dev/null 2>&1)
}

install_package() {
    if has_this_package; then
        say "${file##*/} is already installed"
        return
    fi
    need_space /usr "$(dpkg-deb --field "$file" Installed-Size)"
    finish_dpkg || true
    # They come first, because dpkg would replace a working daemon before it notices that one is missing.
    depends=$(dpkg-deb --field "$file" Depends)
    if ! has_dependencies "$depends"; then
        say "installing what Weft depends on: $depends"
        update_lists
        when_unlocked apt-get satisfy -q -y --no-remove --no-install-recommends "$depends" ||
            fail_with_log "cannot install what Weft depends on: $depends"
    fi
    say "installing ${file##*/}"
    when_unlocked dpkg --force-confdef --force-confold --install "$file" || fail_with_log "dpkg cannot install ${file##*/}"
    # The package's own remarks.
    grep '^weft: ' "$work/log" | grep -v "$units" || true
}

# The units of an earlier installation without a package would override those of the package.
remove_unpackaged_units() {
    for unit in weft.service weft-tasks.service; do
        { [ -f "$units/$unit" ] && [ ! -L "$units/$unit" ]; } || continue
        if cmp -s "$units/$unit" "/lib/systemd/system/$unit"; then
            rm "$units/$unit"
        else
            say "$units/$unit is used instead of the package's: remove it if you did not change it"
        fi
    done
}

refuse_to_replace_package() {
    case $program:$(package_field db:Status-Status weft) in
    *: | *:not-installed | *:config-files) ;;
    /usr/bin/weft:*) fail "$program belongs to the Debian package, which a binary must not replace: install a newer package" ;;
    esac
}

install_binary() {
    if cmp -s "$file" "$program" && [ -x "$program" ]; then
        say "${file##*/} is already installed"
        return
    fi
    mkdir -p "${program%/*}" || fail "cannot create ${program%/*}"
    # In the same directory, so that the rename is atomic.
    staged=${program%/*}/.weft.new
    rm -f "$staged"
    need_space "${program%/*}" $(($(wc -c <"$file") / 1024 + 1))
    say "installing ${file##*/} as $program"
    { cp "$file" "$staged" && chmod 755 "$staged" && sync "$staged"; } || fail "cannot write to ${program%/*}"
    "$staged" --version >"$work/log" 2>&1 ||
        fail_with_log "${file##*/} does not run on this machine, so nothing was installed"
    mv -f "$staged" "$program"
}

# The package has the same file.
exempt_from_needrestart() {
    mkdir -p /etc/needrestart/conf.d
    [ -e /etc/needrestart/conf.d/weft.conf ] || cat >/etc/needrestart/conf.d/weft.conf <<'CONF'
# Restarting this unit would kill the tasks of Weft.
$nrconf{override_rc}{qr(^weft-tasks\.service$)} = 0;
CONF
}

start_daemon() {
    systemctl daemon-reload
    systemctl enable --quiet --force weft.service || fail "cannot enable weft.service"
    # Tasks keep running during a restart.
    # shellcheck disable=SC3013 # every sh on Linux has -ef
    if ! [ "/proc/$(systemctl show --property MainPID --value weft.service)/exe" -ef "$program" ]; then
        say "starting the daemon"
        systemctl reset-failed weft.service 2>/dev/null || true
        systemctl restart weft.service || true
    fi
    systemctl is-active --quiet weft.service || {
        journalctl --unit weft.service --lines 20 --no-pager >"$work/log" 2>&1 || true
        fail_with_log "Weft is installed, but its daemon does not start: see \"journalctl -u weft\""
    }
}

# Sets $file to what this machine installs.
choose_file() {
    case $from in
    /*.deb)
        file=$from
        { takes_package && dpkg-deb --info "$file" >/dev/null; } || fail "this machine cannot install $file"
        # An inventory that is out of date must not downgrade a whole cluster.
        ! { is_installed weft && dpkg --compare-versions "$(package_field Version weft)" gt "$(dpkg-deb --field "$file" Version)"; } ||
            fail "a later version of Weft is installed: to downgrade, run \"dpkg --install $file\""
        return
        ;;
    esac
    fetch SHA256SUMS
    sums=$file
    if ! $client && takes_package && [ -n "$(listed "$architecture\\.deb")" ]; then
        fetch_verified "$architecture\\.deb"
    else
        refuse_to_replace_package
        fetch_verified "linux_$architecture"
    fi
}

main() {
    export LC_ALL=C DEBIAN_FRONTEND=noninteractive
    user_path=$PATH
    PATH=$PATH:/usr/sbin:/sbin
    umask 022
    read_arguments "$@"
    ! $weft || check_machine
    staged='' updated=false
    work=$(mktemp -d) || fail "cannot create a temporary directory: is the disk full?"
    trap 'rm -rf "$work" ${staged:+"$staged"}' EXIT
    trap 'exit 1' INT TERM HUP PIPE

    # First, lest Docker be installed for nothing.
    ! $weft || choose_file
    ! $engine || set_up_engine
    if $restic && ! install_restic; then
        # A code of its own, since a node works without restic.
        $weft || exit 3
        say "warning: this node cannot back volumes up until it has restic 0.14 or later" >&2
    fi
    $weft || return 0

    case $file in
    *.deb)
        install_package
        remove_unpackaged_units
        ;;
    *)
        install_binary
        $client || { "$program" units "$units" && exempt_from_needrestart; } || exit 1
        ;;
    esac

    if $client; then
        say "$("$program" --version) is installed as $program"
        case :$user_path: in
        *:"${program%/*}":*) ;;
        *) say "add ${program%/*} to your PATH" ;;
        esac
    else
        start_daemon
        say "$("$program" --version) is installed, and its daemon is running"
    fi
}

# On the last line, so that a download that breaks off runs nothing. With `curl | sh`, the input is this script.
main "$@" </dev/null
