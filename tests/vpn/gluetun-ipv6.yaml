# gluetun on a network with IPv6, which it then sends through the tunnel.
services:
  vpn:
    extends: {file: services.yaml, service: client}
    command: gluetun.sh wireguard 3
    sysctls: {net.ipv6.conf.all.disable_ipv6: 0}
  app:
    extends: {file: services.yaml, service: app}
    network_mode: service:vpn
  neighbor:
    extends: {file: services.yaml, service: neighbor}
networks:
  default:
    enable_ipv6: true
    ipam: {config: [{subnet: "fd42:1::/64"}]}
