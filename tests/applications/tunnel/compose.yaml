# nginx behind a VPN client. The first two services stand for the other end of the tunnel.
services:
  server:
    image: apps.test/openvpn:1
    restart: unless-stopped
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    sysctls:
      net.ipv4.ip_forward: 1
    networks: [default, office]
    volumes:
      - ./server.conf:/etc/openvpn/openvpn.conf:ro
      - ./push-route.sh:/etc/openvpn/push-route.sh:ro
  intranet:
    image: apps.test/nginx:1
    restart: unless-stopped
    networks: [office]
    volumes: ["./intranet.conf:/etc/nginx/conf.d/default.conf:ro"]
  vpn:
    image: apps.test/openvpn:1
    restart: unless-stopped
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    ports: ["8092:80"]
    depends_on: [server, intranet]
    volumes:
      - ./client.conf:/etc/openvpn/openvpn.conf:ro
      - ./up.sh:/etc/openvpn/up.sh:ro
      - state:/var/lib/openvpn
    healthcheck:
      test: curl -fsS -m 2 http://office/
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
networks:
  office:
volumes:
  state:
  records:
