#!/bin/sh
# Prints the license texts of all libraries that `weft` contains, each text once. They are in the libraries'
# sources, which Cargo has fetched to build the binary. With the argument `static`, they include the C library.
# Called by package.sh and dist.sh.
set -eu

cd "$(dirname "$0")/../.."
export LC_ALL=C
: "${CARGO:=cargo}" "${CARGO_HOME:=$HOME/.cargo}"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP

# Name, version and license. "(*)" marks duplicates, and a path marks Weft's own crates.
$CARGO tree --quiet --locked --offline --package weft --edges normal,no-proc-macro --prefix none \
    --format '{p}|{l}' >"$work/tree"
sed -e 's/ (\*)$//' -e '/ (\//d' -e 's/ v\([^ |]*\)[^|]*|/-\1|/' "$work/tree" | sort -u >"$work/libraries"
[ -s "$work/libraries" ] || {
    echo "licences: cargo lists no libraries" >&2
    exit 1
}

echo "The weft binary contains these libraries:"
echo
sed 's/|/: /' "$work/libraries"
while IFS='|' read -r library _; do
    # Some contain the sources of a C library, with its own license.
    find "$CARGO_HOME"/registry/src/*/"$library" -maxdepth 2 -type f ! -name '*.rs' \
        \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'copyright*' -o -iname 'notice*' -o -iname 'unlicense*' \) \
        -exec sha256sum {} + | sed "s/\$/|$library/" >"$work/found"
    cat "$work/found" >>"$work/all"
    [ -s "$work/found" ] || echo "$library" >>"$work/bare"
done <"$work/libraries"
sort "$work/all" >"$work/texts"

if [ -e "$work/bare" ]; then
    printf '\n%s\n\n' "These include no license text. Their copyright notices, if any, follow:"
    while read -r library; do
        echo "$library"
        grep -rhoi 'copyright (c).*' "$CARGO_HOME"/registry/src/*/"$library" | sort -u | sed 's/^/    /'
    done <"$work/bare"
fi

last=
while IFS='|' read -r text library; do
    hash=${text%% *}
    [ "$hash" != "$last" ] || continue
    last=$hash
    printf '\n%s\n' "------------------------------------------------------------------------"
    grep "^$hash" "$work/texts" | sed 's/.*|//' | sort -u | tr '\n' ' ' | fold -s -w 100
    printf '\n\n'
    cat "${text#*  }"
done <"$work/texts"

[ "${1:-}" = static ] || exit 0
cat <<'NOTICE'

------------------------------------------------------------------------
The GNU C Library, unmodified. Copyright (C) Free Software Foundation, Inc., and others.
To link Weft with another version of it, build Weft from source with deploy/release/build-static.sh.

NOTICE
# Where Debian, Fedora and Arch Linux keep it.
for text in /usr/share/common-licenses/LGPL-2.1 /usr/share/licenses/glibc/COPYING.L* /usr/share/licenses/spdx/LGPL-2.1-or-later.txt; do
    if [ -f "$text" ]; then
        cat "$text"
        exit
    fi
done
echo "Its license is the GNU LGPL 2.1 or later, which Debian has in /usr/share/common-licenses/LGPL-2.1."
