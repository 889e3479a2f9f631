# gluetun with WireGuard, and with an HTTP route.
services:
  vpn:
    extends: {file: services.yaml, service: client}
    command: gluetun.sh wireguard 2
    labels: {weft.http.host: vpn.test, weft.http.port: 8000}
  app:
    extends: {file: services.yaml, service: app}
    network_mode: service:vpn
  neighbor:
    extends: {file: services.yaml, service: neighbor}
