# The usual cure for a leak by IPv6.
services:
  vpn:
    extends: {file: services.yaml, service: client}
    command: eth0-kill-switch.sh
    sysctls: {net.ipv6.conf.all.disable_ipv6: 1}
  app:
    extends: {file: services.yaml, service: app}
    network_mode: service:vpn
  neighbor:
    extends: {file: services.yaml, service: neighbor}
