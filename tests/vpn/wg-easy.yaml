# wg-easy, whose Compose file has a network with IPv6.
services:
  vpn:
    extends: {file: services.yaml, service: server}
    command: server.sh wg-easy
    sysctls:
      net.ipv4.conf.all.src_valid_mark: 1
      net.ipv6.conf.all.disable_ipv6: 0
      net.ipv6.conf.all.forwarding: 1
      net.ipv6.conf.default.forwarding: 1
  neighbor:
    extends: {file: services.yaml, service: neighbor}
networks:
  default:
    enable_ipv6: true
    ipam: {config: [{subnet: "fd42:2::/64"}]}
