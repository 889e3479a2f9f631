# Usage, in a guest: unprivileged.sh WEFT daemon --state-dir DIR --run-dir DIR
#
# Runs the daemon as LXC runs an unprivileged container: as root of a user namespace, which owns all of its other
# namespaces. It takes the guest's network interface. User IDs map to themselves, so that it can read the checkout.
set -eu
root=/run/container

if [ $$ != 1 ]; then
    mkdir "$root" /sys/fs/cgroup/container
    mount --bind / "$root"
    echo '+cpu +memory +pids' >/sys/fs/cgroup/cgroup.subtree_control

    unshare --user --net sleep infinity &
    holder=$!
    until [ "$(cat /proc/$holder/comm)" = sleep ]; do sleep 0.1; done
    echo '0 0 65536' >/proc/$holder/uid_map
    echo '0 0 65536' >/proc/$holder/gid_map
    ADDRESS=$(ip -4 -brief address show eth0 | awk '{ print $3 }')
    export ADDRESS
    ip link set eth0 netns $holder
    exec nsenter --target $holder --user --net unshare --mount --uts --ipc --pid --fork sh "$0" "$@"
fi

if [ ! -d /sys/fs/cgroup/container/init ]; then
    mkdir /sys/fs/cgroup/container/init
    echo 0 >/sys/fs/cgroup/container/cgroup.procs
    exec unshare --cgroup sh "$0" "$@"
fi
# A cgroup with processes cannot pass controllers on.
echo 0 >/sys/fs/cgroup/container/init/cgroup.procs

ip link set lo up
ip address add "$ADDRESS" dev eth0
ip link set eth0 up

# The kernel locks inherited mounts, so the container makes its own.
mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount -t sysfs sysfs "$root/sys"
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
for dir in dev run tmp; do
    mount -t tmpfs tmpfs "$root/$dir"
done
for device in full null random tty urandom zero; do
    touch "$root/dev/$device"
    mount --bind "/dev/$device" "$root/dev/$device"
done
for dir in "$(dirname "$1")" "$4" "$6"; do
    mkdir -p "$root$dir"
    mount --bind "$dir" "$root$dir"
done
cd "$root"
pivot_root . mnt
umount --lazy /mnt

# This shell stays, as the init process that reaps orphans.
"$@" &
wait $!
