# The VPN client joins a service that has no privileges.
services:
  app:
    extends: {file: services.yaml, service: published-app}
    sysctls: {net.ipv4.conf.all.src_valid_mark: 1}
  vpn:
    extends: {file: services.yaml, service: vpn}
    command: linuxserver-client.sh 6
    network_mode: service:app
  neighbor:
    extends: {file: services.yaml, service: neighbor}
