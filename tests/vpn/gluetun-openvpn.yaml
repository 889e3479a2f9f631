# gluetun with OpenVPN.
services:
  vpn:
    extends: {file: services.yaml, service: client}
    command: gluetun.sh openvpn
  app:
    extends: {file: services.yaml, service: app}
    network_mode: service:vpn
  neighbor:
    extends: {file: services.yaml, service: neighbor}
