# What the cases extend. Compose ignores the placement.
services:
  vpn:
    image: apps.test/vpn-tools:1
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    deploy: {placement: {constraints: [node.hostname == n1]}}
  client:
    extends: vpn
    ports: ["${PORT}:8000", "${PORT}:8000/udp"]
  server:
    extends: vpn
    ports: ["${PORT}:51820/udp"]
    sysctls: {net.ipv4.ip_forward: 1}
  app:
    image: apps.test/vpn-tools:1
    command: answer.py 8000
  published-app:
    extends: app
    ports: ["${PORT}:8000", "${PORT}:8000/udp"]
    deploy: {placement: {constraints: [node.hostname == n1]}}
  neighbor:
    extends: app
    deploy: {placement: {constraints: [node.hostname == n2]}}
