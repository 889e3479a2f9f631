# An OpenVPN server that keeps its clients out of the LAN.
services:
  vpn:
    extends: {file: services.yaml, service: server}
    command: server.sh lan-blocked
  neighbor:
    extends: {file: services.yaml, service: neighbor}
