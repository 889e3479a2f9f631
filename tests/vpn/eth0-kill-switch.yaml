# An IPv4 tunnel whose kill switch drops what leaves by eth0.
services:
  vpn:
    extends: {file: services.yaml, service: client}
    command: eth0-kill-switch.sh
  app:
    extends: {file: services.yaml, service: app}
    network_mode: service:vpn
  neighbor:
    extends: {file: services.yaml, service: neighbor}
