#cloud-config
# User data of a worker: it joins automatically. Replace RELEASE_URL with the URL of a release, MANAGER
# with the address of a manager, and JOIN_TOKEN with what this prints there:
#   weft cluster join-token worker --ttl 1h --uses 5 --quiet
# Programs on the machine can often read its user data later, so use a token that expires soon.
packages:
  - curl
  - ca-certificates
write_files:
  - path: /root/weft-join-token
    permissions: "0600"
    content: JOIN_TOKEN
runcmd:
  - |
    set -eu
    trap 'rm -f /root/weft-join-token' EXIT
    # Fill in one of them: the URL of a release, or that of a weft_*.deb.
    release='RELEASE_URL' package='PACKAGE_URL'
    if [ "${package%_URL}" != PACKAGE ]; then
        curl -fsSL --retry 10 --retry-connrefused -o /var/cache/weft.deb "$package"
        # The cloud's agent may be installing something at the first boot.
        apt-get install -y -o DPkg::Lock::Timeout=600 /var/cache/weft.deb
    else
        curl -fsSL --retry 10 --retry-connrefused -o /var/cache/weft-install.sh "$release/install.sh"
        sh /var/cache/weft-install.sh --from "$release" --with-engine --with-restic
    fi
    # The manager may start at the same time as this machine.
    for attempt in $(seq 60); do
        ! weft cluster join --token-file /root/weft-join-token 'MANAGER' || exit 0
        sleep 5
    done
    exit 1
