# Installs the file of a release that arrives on standard input: upload.sh INSTALL_SCRIPT NAME CHECKSUM.
# The install script verifies the checksum, so an upload that breaks off installs nothing.
set -eu
# Not /tmp, which is often a small tmpfs.
dir=$(mktemp -d /var/tmp/weft-install.XXXXXX)
trap 'rm -rf "$dir"' EXIT
trap 'exit 1' INT TERM HUP PIPE
printf '%s' "$1" >"$dir/install.sh"
printf '%s  %s\n' "$3" "$2" >"$dir/SHA256SUMS"
cat >"$dir/$2"
sh "$dir/install.sh" --from "$dir"
