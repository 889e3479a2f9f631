#cloud-config
# User data of the first machine: it creates the cluster. Replace RELEASE_URL with the URL of a release.
# Then "weft cluster join-token worker --ttl 1h --uses 5" on it gives a token for worker.yaml.
packages:
  - curl
  - ca-certificates
runcmd:
  - |
    set -eu
    release='RELEASE_URL'
    curl -fsSL --retry 10 --retry-connrefused -o /var/cache/weft-install.sh "$release/install.sh"
    sh /var/cache/weft-install.sh --from "$release" --with-engine --with-restic
    # A machine with several addresses needs --advertise-addr. The output has a token, so it is not logged.
    weft cluster init >/dev/null
