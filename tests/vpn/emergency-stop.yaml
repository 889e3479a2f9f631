# linuxserver/wireguard with a tunnel that fails to start.
services:
  vpn:
    extends: {file: services.yaml, service: client}
    command: linuxserver-client.sh 5 broken
    sysctls: {net.ipv4.conf.all.src_valid_mark: 1}
  app:
    extends: {file: services.yaml, service: app}
    network_mode: service:vpn
  neighbor:
    extends: {file: services.yaml, service: neighbor}
