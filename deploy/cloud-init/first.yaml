#cloud-config
# User data of the first machine: it creates the cluster. Replace PACKAGE_URL with the URL of weft_*.deb.
# Then "weft cluster join-token worker --ttl 1h --uses 5" on it gives a token for worker.yaml.
packages:
  - curl
  - ca-certificates
runcmd:
  - |
    set -eu
    curl -fsSL --retry 10 --retry-connrefused -o /var/cache/weft.deb 'PACKAGE_URL'
    apt-get install -y /var/cache/weft.deb
    # A machine with several addresses needs --advertise-addr. The output has a token, so it is not logged.
    weft cluster init >/dev/null
