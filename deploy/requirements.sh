#!/bin/sh
# Names all that is missing for a long build before it starts, with the commands that install it on this distribution:
#   requirements.sh [static] [package] [vagrant] [libvirt] [box]
# Root on Debian and Ubuntu gets the build tools installed. Vagrant and libvirt change a computer too much for that.
set -eu

deploy=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=deploy/cache.sh
. "$deploy/cache.sh"
: "${CARGO:=cargo}"

# For apt, qemu-kvm is a virtual package, which it refuses if several others provide it.
case $(uname -m) in
aarch64) apt_qemu=qemu-system-arm ;;
*) apt_qemu=qemu-system-x86 ;;
esac

# What a group needs, and its packages for apt, dnf, pacman and zypper. "-" means that there is none.
table="
static  cc               gcc                    gcc                gcc                    gcc
static  static-libc      libc6-dev              glibc-static       glibc                  glibc-devel-static
static  awk              mawk                   gawk               gawk                   gawk
static  cmp              diffutils              diffutils          diffutils              diffutils
package readelf          binutils               binutils           binutils               binutils
package dpkg-deb         dpkg                   dpkg               dpkg                   dpkg
vagrant dpkg-deb         dpkg                   dpkg               dpkg                   dpkg
vagrant vagrant          vagrant                vagrant            -                      -
vagrant ansible-playbook ansible-core           ansible-core       ansible-core           ansible-core
vagrant ssh              openssh-client         openssh-clients    openssh                openssh-clients
vagrant curl             curl                   curl               curl                   curl
vagrant ip               iproute2               iproute            iproute2               iproute2
libvirt virsh            libvirt-clients        libvirt-client     libvirt                libvirt-client
libvirt libvirtd         libvirt-daemon-system  libvirt-daemon-kvm libvirt                libvirt-daemon-qemu
libvirt qemu             $apt_qemu              qemu-kvm           qemu-base              qemu
libvirt qemu-img         qemu-utils             qemu-img           qemu-img               qemu-tools
libvirt dnsmasq          dnsmasq-base           dnsmasq            dnsmasq                dnsmasq
libvirt vagrant-libvirt  vagrant-libvirt        vagrant-libvirt    -                      -
box     debootstrap      debootstrap            debootstrap        debootstrap            debootstrap
box     debian-keys      debian-archive-keyring debian-keyring     debian-archive-keyring -
box     sudo             sudo                   sudo               sudo                   sudo
"

has() {
    command -v "$1" >/dev/null 2>&1
}

is_present() {
    case $1 in
    static-libc) echo 'int main(void) { return 0; }' | cc -static -x c -o /dev/null - 2>/dev/null ;;
    libvirtd) has libvirtd || has virtqemud ;;
    qemu) has "qemu-system-$(uname -m)" || [ -x /usr/libexec/qemu-kvm ] ;;
    vagrant-libvirt) vagrant plugin list 2>/dev/null </dev/null | grep -q '^vagrant-libvirt' ;;
    debian-keys) [ -e /usr/share/keyrings/debian-archive-keyring.gpg ] ;;
    sudo) [ "$(id -u)" = 0 ] || has sudo ;;
    *) has "$1" ;;
    esac
}

# Checks whether the distribution has Vagrant. Ubuntu has dropped it in 24.04, and RHEL never had it.
offers_vagrant() {
    case $manager in
    apt) apt-cache pkgnames vagrant-libvirt | grep -q . || grep -qsx ID=debian /etc/os-release ;;
    dnf) grep -qsx ID=fedora /etc/os-release ;;
    *) false ;;
    esac
}

# other_cure THING: for what has no package.
other_cure() {
    case $1 in
    vagrant) echo 'install Vagrant from https://developer.hashicorp.com/vagrant/install' ;;
    vagrant-libvirt) echo "${install:+$install $plugin_headers && }vagrant plugin install vagrant-libvirt" ;;
    debian-keys) echo "copy /usr/share/keyrings/debian-archive-keyring.gpg from a machine with Debian" ;;
    static-libc) echo 'install the static libraries of glibc' ;;
    *) echo "install $1" ;;
    esac
}

add_cure() {
    cures="$cures
  $1"
}

check_rust() {
    needed=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' "$deploy/../Cargo.toml")
    found=$($CARGO --version 2>/dev/null | cut -d' ' -f2)
    if printf '%s\n' "$needed" "${found:-0}" | sort -C -V; then
        return
    elif [ -n "${SUDO_USER:-}" ] && [ "$(id -u)" = 0 ]; then
        add_cure "run make without sudo, since root has no Rust $needed"
    elif has rustup; then
        add_cure 'rustup update stable && rustup default stable'
    else
        add_cure "install Rust $needed or later from https://rustup.rs"
    fi
}

[ "$(uname -s)" = Linux ] || fail "this needs Linux: on a Mac, \"cargo install --locked --path daemon\" installs the client"
sudo='sudo '
[ "$(id -u)" != 0 ] || sudo=''
if has dnf; then
    manager=dnf install="${sudo}dnf install" plugin_headers='gcc libvirt-devel'
elif has zypper; then
    manager=zypper install="${sudo}zypper install" plugin_headers='gcc libvirt-devel'
elif has apt-get; then
    manager=apt install="${sudo}apt-get update && ${sudo}apt-get install" plugin_headers='gcc pkg-config libvirt-dev'
elif has pacman; then
    manager=pacman install="${sudo}pacman -S --needed" plugin_headers='base-devel libvirt'
else
    manager='' install=''
fi

packages='' build_tools='' cures=''
while read -r group thing apt dnf pacman zypper; do
    case " $* " in *" ${group:-none} "*) ;; *) continue ;; esac
    ! is_present "$thing" || continue
    case $manager in
    apt) package=$apt ;;
    dnf) package=$dnf ;;
    pacman) package=$pacman ;;
    zypper) package=$zypper ;;
    *) package=- ;;
    esac
    case $thing in vagrant*) offers_vagrant || package=- ;; esac
    case $package:$sudo$manager:$group in
    -:*) add_cure "$(other_cure "$thing")" ;;
    *:apt:static | *:apt:package | *:apt:box) build_tools="$build_tools $package" ;;
    *) case "$packages " in *" $package "*) ;; *) packages="$packages $package" ;; esac ;;
    esac
done <<TABLE
$table
TABLE
case " $* " in *' static '*) check_rust ;; esac

[ -z "$packages$cures" ] || fail "some programs are missing. Do this first:${packages:+
  $install$packages}$cures"
# shellcheck disable=SC2086 # one word per package
install_packages $build_tools
