#!/bin/sh
# Builds a release: dist.sh DIRECTORY ARCHITECTURE... Called by `make dist`.
#
# RELEASE_URL is where the files will be published: install.sh and `weft node add` download from there.
# WEFT_AMD64 and WEFT_ARM64 name static binaries to use instead of building them.
set -eu

deploy=$(cd "$(dirname "$0")/.." && pwd)
. "$deploy/cache.sh"
[ $# -gt 1 ] || fail "usage: dist.sh DIRECTORY ARCHITECTURE..."
target=$(realpath -m "$1")
shift
[ ! -e "$target" ] || [ -e "$target/SHA256SUMS" ] || fail "$target exists, and is not a release that could be replaced"
url=${RELEASE_URL:-}
url=${url%/}
case $url in
'') ;;
# It becomes part of a shell script.
*[!A-Za-z0-9._~:/@%+=,-]*) fail "RELEASE_URL must not contain spaces, quotes or a query: $url" ;;
http://?* | https://?*) export WEFT_RELEASE_URL="$url" ;;
*) fail "RELEASE_URL must start with https:// or http://" ;;
esac
umask 022
cache=$(dirname "$target")
mkdir -p "$cache"
make_work_dir
release=$work/release
mkdir "$release"

version=''
for architecture in "$@"; do
    case $architecture in
    amd64) binary=${WEFT_AMD64:-} ;;
    arm64) binary=${WEFT_ARM64:-} ;;
    *) fail "the architecture must be amd64 or arm64, not \"$architecture\"" ;;
    esac
    [ -n "$binary" ] || binary=$("$deploy/release/build-static.sh" "$architecture")
    found=$(architecture_of "$binary")
    [ "$found" = "$architecture" ] || fail "$binary is for $found, not for $architecture"
    is_static "$binary" || fail "$binary is not static: build it with deploy/release/build-static.sh $architecture"
    say "packaging $binary"
    package=$("$deploy/release/package.sh" "$binary" "$work")
    # File names have Cargo's form of the version, since GitHub replaces a tilde.
    found=$(dpkg-deb --field "$package" Version | tr '~' -)
    [ "$found" = "${version:=$found}" ] || fail "the binaries have different versions: $version and $found"
    mv "$package" "$release/weft_${version}_$architecture.deb"
    install -m 755 "$binary" "$release/weft_${version}_linux_$architecture"
done

sed "s|^release_url=''\$|release_url='$url'|" "$deploy/install.sh" >"$release/install.sh"
chmod 755 "$release/install.sh"
# A package has these too, but a bare binary does not.
{ cat "$deploy/../LICENSE" && echo && "$deploy/release/licences.sh" static; } >"$release/LICENSES.txt"
(cd "$release" && sha256sum -- *) >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" "$release"
rm -rf "$target"
mv "$release" "$target"
echo "$target"
