#!/bin/sh
# Makes the disk of a guest with Debian as people install it (systemd as first process, udev, dbus,
# journald), once per list of packages, and prints where it lies. `--cached` makes nothing: it prints
# what is there, or fails. Guests write to copies of their own.
# `--fresh` makes a server as it is rented: with sshd and sudo, and without a container engine. Guests
# have no internet, so apt finds Docker's packages in a directory.
set -eu

release=bookworm
packages=systemd,systemd-sysv,udev,dbus,iproute2,nftables,procps,docker.io,podman,crun,redis-server
megabytes=1536
variant=
offered=
case " $* " in *" --fresh "*)
    variant=-fresh
    packages=systemd,systemd-sysv,udev,dbus,iproute2,nftables,procps,openssh-server,sudo
    offered="docker.io apparmor ca-certificates"
    megabytes=2048
    ;;
esac
cache=${XDG_CACHE_HOME:-/var/cache}/weft/debian-guest
. "$(dirname "$0")/../../deploy/cache.sh"

# This script is the configuration.
disk=$cache/$release$variant-$(sha256sum <"$0" | cut -c1-16).img
done_if_there "$disk"
[ "${1:-}" != --cached ] ||
    fail "it is not made yet: run tests/scripts/build-debian-guest.sh${variant:+ --fresh} (a minute, once)"
[ "$(id -u)" = 0 ] || fail "run it as root"
# shellcheck disable=SC2046 # one word per package
install_packages $(echo 'mmdebstrap mmdebstrap' | missing_packages)

lock_cache
done_if_there "$disk"
make_work_dir
say "installing Debian $release (a minute, once)"

# The tests talk to the guest through a directory of this machine, which the kernel's parameters name:
# a network would be cut with the cable.
mkdir -p "$work/own/etc/systemd/system" "$work/own/usr/local/sbin"
cat >"$work/own/etc/systemd/system/weft-rig.service" <<'EOF'
[Unit]
Description=Takes commands from the tests

[Service]
ExecStart=/usr/local/sbin/weft-rig
KillMode=process
OOMScoreAdjust=-1000

[Install]
WantedBy=multi-user.target
EOF
cat >"$work/own/usr/local/sbin/weft-rig" <<'EOF'
#!/bin/sh
set -eu
for word in $(cat /proc/cmdline); do
    case $word in
    weft.dir=*) dir=${word#*=} ;;
    weft.init=*) init=${word#*=} ;;
    esac
done
for shared in "$dir" "${init%/*}"; do
    mkdir -p "$shared"
    mountpoint -q "$shared" || mount -t hostfs -o "$shared" none "$shared"
done
exec "$init" "$dir" --in-system
EOF
chmod 755 "$work/own/usr/local/sbin/weft-rig"

cat >"$work/finish" <<'EOF'
#!/bin/sh
set -eu
if [ -z "$OFFERED" ]; then
    exec chroot "$1" systemctl -q disable podman.socket podman.service podman-restart.service \
        podman-auto-update.service podman-auto-update.timer
fi
mkdir -p "$1/srv/packages/partial"
APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get install -qq --download-only --no-install-recommends \
    -o Dir::Cache::Archives="$1/srv/packages" $OFFERED
(cd "$1/srv/packages" && dpkg-scanpackages . >Packages)
rm -f "$1"/etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/packages ./' >"$1/etc/apt/sources.list"
EOF
chmod 755 "$work/finish"

OFFERED=$offered mmdebstrap --quiet --variant=minbase --include="$packages" \
    --customize-hook="copy-in $work/own/etc $work/own/usr /" \
    --customize-hook='chroot "$1" systemctl -q enable weft-rig.service' \
    --customize-hook='chroot "$1" systemctl -q mask redis-server.service getty.target systemd-timesyncd.service apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer fstrim.timer' \
    --customize-hook="$work/finish" \
    --customize-hook='chroot "$1" passwd -q -d root' \
    --customize-hook='rm -rf "$1"/usr/share/doc "$1"/usr/share/man "$1"/usr/share/locale "$1"/var/lib/apt/lists/*' \
    "$release" "$work/root" >&2 </dev/null || fail "mmdebstrap failed"
mke2fs -q -t ext4 -d "$work/root" "$work/disk" "${megabytes}M"
mv "$work/disk" "$disk"
echo "$disk"
