#cloud-config
# User data of the first machine: it creates the cluster. Replace RELEASE_URL with the URL of a release.
# Then "weft cluster join-token worker --ttl 1h --uses 5" on it gives a token for worker.yaml.
packages:
  - curl
  - ca-certificates
runcmd:
  - |
    set -eu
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
    # A machine with several addresses needs --advertise-addr. The output has a token, so it is not logged.
    weft cluster init >/dev/null
