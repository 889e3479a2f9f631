#!/bin/sh
# Starts or removes the cluster of the Vagrantfile. Called by `make up` and `make down`.
#   cluster.sh check [PACKAGE]      finds what is missing, also for a build unless there is a package
#   cluster.sh prepare [PACKAGE]    also gets the box
#   cluster.sh up PACKAGE
#   cluster.sh down
# MANAGERS, WORKERS, MEMORY and BOX are remembered until `down`.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=deploy/cache.sh
. "$here/../cache.sh"
# shellcheck source=deploy/vagrant/box.sh
. "$here/box.sh"
state=$here/.vagrant
settings=$state/settings.json
# The client of the package that the machines run.
weft=$state/weft
context=vagrant

# saved NAME DEFAULT
saved() {
    value=$(sed -n "s/^ *\"$1\": \"\{0,1\}\([^\",]*\).*/\1/p" "$settings" 2>/dev/null) || true
    echo "${value:-$2}"
}

# check_number NAME VALUE LEAST MOST
check_number() {
    case $2 in
    '' | *[!0-9]* | 0?*) ;;
    *) [ "$2" -lt "$3" ] || [ "$2" -gt "$4" ] || return 0 ;;
    esac
    fail "$1 must be a number from $3 to $4, not \"$2\""
}

libvirt() {
    virsh -q -c "${LIBVIRT_DEFAULT_URI:-qemu:///system}" "$@"
}

# Vagrant prefers VirtualBox, but only libvirt works without a ready box.
choose_provider() {
    machine=$(find "$state/machines" -name id 2>/dev/null | head -n 1)
    if [ -n "$machine" ]; then
        basename "${machine%/id}"
    elif [ -n "${VAGRANT_DEFAULT_PROVIDER:-}" ]; then
        echo "$VAGRANT_DEFAULT_PROVIDER"
    elif ! command -v VBoxManage >/dev/null; then
        echo libvirt
    else
        case ${BOX:-weft-debian}:$(vagrant plugin list 2>/dev/null) in
        weft-debian*:*vagrant-libvirt*) echo libvirt ;;
        *) echo virtualbox ;;
        esac
    fi
}

read_settings() {
    provider=$(choose_provider)
    box_source=${BOX:-$(saved box "$(default_box)")}
    box=$(box_name "$box_source")
    managers=${MANAGERS:-$(saved managers 3)} workers=${WORKERS:-$(saved workers 2)}
    memory=${MEMORY:-$(saved memory 1024)}
    check_number MANAGERS "$managers" 1 7
    check_number WORKERS "$workers" 0 200
    check_number "MEMORY, in MB," "$memory" 512 1048576
    count=$((managers + workers))
    existing=$(find "$state/machines" -name id 2>/dev/null | wc -l)
    if [ "$existing" -gt 0 ]; then
        { [ "$count" -ge "$existing" ] && [ "$box $memory" = "$(saved box "$box") $(saved memory "$memory")" ]; } ||
            fail "the $existing machines keep their box and memory, and can only get more: run \"make down\" first"
    fi
}

check_libvirt() {
    libvirt list >/dev/null || fail "cannot use libvirt. Do this, and log in again:
  sudo systemctl enable --now $(if command -v libvirtd >/dev/null; then echo libvirtd; else echo virtqemud virtnetworkd virtstoraged; fi)
  sudo usermod -aG libvirt $(id -un)"
    other=$(ip -o address show to 192.168.56.0/24 | awk '$2 !~ /^virbr/ { print $2; exit }')
    [ -z "$other" ] || fail "the machines need the network 192.168.56.0/24, which $other has: \
if nothing uses it, run \"sudo ip address flush dev $other\""
    ! is_emulated || say "warning: libvirt has no KVM here, so the machines are emulated, which is many times slower"
}

# /dev/kvm may exist without working, and it is libvirt that needs the permission.
is_emulated() {
    [ "$provider" = libvirt ] && ! libvirt domcapabilities --virttype kvm >/dev/null 2>&1
}

# check_package PACKAGE
check_package() {
    [ -f "$1" ] || fail "there is no package $1: leave out PACKAGE to build one"
    fields=$(dpkg-deb --field "$1") || fail "$1 is no Debian package"
    echo "$fields" | grep -qx "Architecture: $(native_architecture)" || fail "$1 is for another processor"
    libc=$(echo "$fields" | sed -n 's/^Depends:.*libc6 (>= \([0-9.]*\)).*/\1/p')
    if [ "$(box_suite)" = bookworm ] && dpkg --compare-versions "${libc:-0}" gt 2.36; then
        fail "$1 needs glibc $libc, and Debian 12 has 2.36: build it with \"make package STATIC=1\""
    fi
}

# check_host [PACKAGE]
check_host() {
    groups=vagrant lacks_box=false
    has_box || lacks_box=true
    [ -n "$1" ] || groups="$groups static package"
    [ "$provider" != libvirt ] || groups="$groups libvirt"
    if $lacks_box && [ -n "$(box_suite)" ]; then
        groups="$groups box"
    fi
    # shellcheck disable=SC2086 # one word per group
    "$here/../requirements.sh" $groups
    [ -z "$1" ] || check_package "$1"
    [ "$provider" != libvirt ] || check_libvirt
    needed=$(((count - existing) * memory)) free=$(awk '/^MemAvailable/ { print int($2 / 1024) }' /proc/meminfo)
    [ "$needed" -le "$free" ] ||
        fail "the machines need $needed MB, and $free MB are free: try \"make up MANAGERS=1 WORKERS=1\""
}

address() {
    echo "192.168.56.$((10 + $1))"
}

on_first() {
    ssh -F "$state/ssh_config" n1 "$@"
}

# retry WHAT COMMAND...: every step continues where it has stopped, so a machine that was too slow gets another chance.
retry() {
    what=$1
    shift
    for attempt in 2 3; do
        ! "$@" || return 0
        say "could not $what: attempt $attempt of 3 begins in 10 seconds"
        sleep 10
    done
    "$@" || fail "cannot $what: see above"
}

# Vagrant gives a machine its name and address only at its first start. If that was cut short, the machine has nothing
# on it yet, and is replaced.
start_machines() {
    vagrant up --no-provision && vagrant ssh-config >"$state/ssh_config" || return
    unfinished=''
    for number in $(seq "$count"); do
        found=$(ssh -n -F "$state/ssh_config" "n$number" "[ -e /var/lib/weft ] ||
            { [ \$(hostname -s) = n$number ] && hostname -I | grep -qwF $(address "$number"); } || echo unfinished") || return
        [ "$found" != unfinished ] || unfinished="$unfinished n$number"
    done
    [ -n "$unfinished" ] || return 0
    say "replacing the machines whose first start was cut short:$unfinished"
    # shellcheck disable=SC2086 # one word per machine
    vagrant destroy --force $unfinished && vagrant up --no-provision && vagrant ssh-config >"$state/ssh_config"
}

deploy_example() {
    on_first sudo sh <example.sh
}

fetch_bundle() (
    umask 077
    on_first "sudo sh -euc 'cd \$(mktemp -d); weft user rm $context >/dev/null 2>&1 || true
        weft user create $context --role admin --out bundle >/dev/null 2>&1; cat bundle; rm -r \$PWD'" \
        </dev/null >"$state/bundle"
)

make_context() {
    ! "$weft" --context $context node ls >/dev/null 2>&1 || return 0
    if "$weft" context ls --format '{{.name}}' | grep -qx $context; then
        [ -e "$state/has-context" ] || fail "you have another context named $context: weft context rm $context"
        "$weft" context rm $context >/dev/null
    fi
    retry "create the user $context on n1" fetch_bundle
    touch "$state/has-context"
    "$weft" context import "$state/bundle" >/dev/null
    rm "$state/bundle"
}

up() {
    package=$(realpath "$1")
    case $package in *[\"\\]*) fail "the path of the package must not contain quotes or backslashes" ;; esac
    mkdir -p "$state"
    emulated=false
    ! is_emulated || emulated=true
    cat >"$settings" <<END
{
"managers": $managers,
"workers": $workers,
"memory": $memory,
"box": "$box",
"provider": "$provider",
"emulated": $emulated,
"package": "$package"
}
END
    dpkg-deb --fsys-tarfile "$package" | tar -xO ./usr/bin/weft >"$weft.new"
    chmod +x "$weft.new"
    mv "$weft.new" "$weft"

    cd "$here"
    trap 'say "the cluster is not up yet: the same \"make up\" continues from here, and \"make down\" removes it"' EXIT
    trap 'exit 1' INT TERM HUP
    retry 'start the machines' start_machines
    retry 'install Weft and form the cluster' vagrant provision
    retry 'deploy the stack hello' deploy_example
    make_context
    for number in $(seq "$count"); do
        url=http://$(address "$number"):8080/
        curl -fsS --noproxy '*' --max-time 10 --retry 20 --retry-delay 3 --retry-all-errors -o /dev/null "$url" ||
            fail "the stack hello does not answer at $url: see \"$weft --context $context stack ps hello\""
    done
    retry 'list the nodes' "$weft" --context $context node ls
    trap - EXIT
    cat <<END

The cluster is up. Its stack "hello" answers on port 8080 of every machine. Next:

  curl --noproxy '*' http://192.168.56.11:8080/
  alias weft='$weft --context $context'
  weft service ps hello_web
  (cd '$here' && vagrant ssh n1)    # there: sudo weft doctor
  make down                         # removes everything
END
}

down() {
    [ -d "$state" ] || { say "there is no cluster" && return; }
    (cd "$here" && vagrant destroy --force)
    [ ! -e "$state/has-context" ] || "$weft" context rm $context >/dev/null || true
    rm -rf "$state"
}

case ${1:-} in
check | prepare | up)
    read_settings
    check_host "${2:-}"
    [ "$1" != check ] || exit 0
    ! $lacks_box || add_box
    [ "$1" = prepare ] || up "${2:?which package?}"
    ;;
down) down ;;
*) fail "usage: cluster.sh check | prepare | up PACKAGE | down" ;;
esac
