# linuxserver/wireguard as a server.
services:
  vpn:
    extends: {file: services.yaml, service: server}
    command: server.sh linuxserver
    sysctls: {net.ipv4.conf.all.src_valid_mark: 1}
  neighbor:
    extends: {file: services.yaml, service: neighbor}
