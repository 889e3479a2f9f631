# Gets the box of `make up`. Sourced by cluster.sh, which sets $here, $provider, $box and $box_source.
# shellcheck shell=sh disable=SC2154

# The system, its disk and the converted disk exist at the same time.
box_build_megabytes=4096

default_box() {
    if [ "$provider" = libvirt ]; then echo weft-debian12; else echo debian/bookworm64; fi
}

# box_name NAME|URL|FILE: prints the name under which Vagrant keeps it.
box_name() {
    if [ -f "$1" ]; then
        echo "weft-file-$(cksum <"$1" | cut -d' ' -f1)"
        return
    fi
    case $1 in
    *://*) echo "weft-url-$(echo "$1" | cksum | cut -d' ' -f1)" ;;
    /* | .* | -* | *.box | *[!A-Za-z0-9._/-]*) fail "BOX must be a name, a URL or a file, and there is no file $1" ;;
    *) echo "$1" ;;
    esac
}

# Prints Debian's name of the release, if the box is one that build-box.sh makes.
box_suite() {
    case $box in
    weft-debian12) echo bookworm ;;
    weft-debian13) echo trixie ;;
    esac
}

has_box() {
    vagrant box list 2>/dev/null | tr -s ' ' | cut -d, -f1 | grep -qxF "$box ($provider"
}

build_box() (
    [ "$provider $(uname -m)" = 'libvirt x86_64' ] ||
        fail "$box is only for libvirt on amd64: set BOX to the URL or file of a Debian box for $provider on $(uname -m)"
    cache=/var/tmp
    need_space $cache $box_build_megabytes 'building the box'
    make_work_dir
    sudo=sudo
    [ "$(id -u)" != 0 ] || sudo=''
    say "building the box $box, which takes some minutes, once${sudo:+, and needs sudo}"
    $sudo env http_proxy="${http_proxy:-}" https_proxy="${https_proxy:-}" no_proxy="${no_proxy:-}" \
        "$here/build-box.sh" "$(box_suite)" "${MIRROR:-}" >"$work/debian.box" ||
        fail "cannot build the box: see above. MIRROR=URL chooses another mirror of Debian, and BOX=URL or BOX=FILE \
takes a ready box"
    vagrant box add --name "$box" "$work/debian.box" >/dev/null
)

add_box() {
    if [ -n "$(box_suite)" ]; then
        build_box
        return
    fi
    if [ "$box" = "$box_source" ]; then
        vagrant box add --provider "$provider" "$box"
    else
        vagrant box add --provider "$provider" --name "$box" "$box_source"
    fi || fail "cannot get the box $box_source for $provider. A name needs a box registry, and HashiCorp has announced \
the end of its own. Set BOX to the URL or path of a .box file with Debian, or use libvirt without BOX, which needs no \
registry. See \"Vagrant\" in docs/start/installing.md"
}
