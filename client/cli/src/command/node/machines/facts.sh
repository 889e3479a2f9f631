# Prints facts about this machine as KEY=VALUE lines, for facts.rs. Changes nothing.
PATH=$PATH:/usr/sbin:/sbin

has() {
    command -v "$1" >/dev/null 2>&1
}

free_kilobytes() {
    df -Pk "$1" | awk 'NR == 2 { print $4 }'
}

echo "os=$(uname -s)"
echo "kernel=$(uname -r)"
echo "processor=$(uname -m)"
echo "hostname=$(uname -n)"
# Clones of one image share /etc/machine-id, and containers share the ID of the boot.
echo "identity=$(cat /proc/sys/kernel/random/boot_id) $(readlink /proc/self/ns/net)"
echo "free_usr=$(free_kilobytes /usr)"
echo "free_var=$(free_kilobytes /var/lib)"
[ ! -d /run/systemd/system ] || echo systemd=yes
! has apt-get || echo apt=yes
[ "$(dpkg-query -W -f '${db:Status-Status}' dpkg 2>/dev/null)" != installed ] ||
    echo "dpkg=$(dpkg --print-architecture)"
[ ! -e /var/lib/weft/node.json ] || echo node_file=yes
# An interrupted installation of Docker may have left its socket.
if { [ -S /var/run/docker.sock ] && docker version >/dev/null 2>&1; } || [ -S /run/podman/podman.sock ]; then
    echo engine=running
elif has dockerd || has podman; then
    echo engine=stopped
fi
ip -o address show scope global 2>/dev/null | awk '{ sub("/.*", "", $4); print "address=" $2 " " $4 }'
echo "daemon=$(weft cluster info --format json 2>/dev/null | tr -d '\n')"
