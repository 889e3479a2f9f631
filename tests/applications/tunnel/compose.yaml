# nginx and a downloader behind a VPN client. outside.sh is the other end of the tunnel.
services:
  vpn:
    image: apps.test/openvpn:1
    restart: unless-stopped
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    dns: ${SPARE_HOST}
    ports: ["8092:80"]
    environment:
      SERVER: ${CLIENT_HOST}
      SITE: ${SPARE_HOST}
    command: sh start.sh
    volumes:
      - ./client.conf:/etc/openvpn/openvpn.conf:ro
      - ./start.sh:/etc/openvpn/start.sh:ro
      - ./leak.sh:/etc/openvpn/leak.sh:ro
      - state:/var/lib/openvpn
    healthcheck:
      test: curl -fsS -m 2 http://office:8093/health
      interval: 3s
      start_period: 60s
  web:
    image: apps.test/nginx:1
    restart: unless-stopped
    network_mode: service:vpn
    depends_on:
      vpn: {condition: service_healthy}
    volumes:
      - ./web.conf:/etc/nginx/conf.d/default.conf:ro
      - records:/var/lib/nginx/body
  downloader:
    image: apps.test/bind:1
    restart: unless-stopped
    network_mode: service:vpn
    depends_on:
      vpn: {condition: service_healthy}
    stop_grace_period: 3s
    command:
      - sh
      - -c
      - |
        while :; do dig +short +time=1 +tries=1 example.test; sleep 1; done >/dev/null &
        while :; do curl -s -m 1 http://office:8093/download; sleep 0.2; done >/dev/null
volumes:
  state:
  records:
