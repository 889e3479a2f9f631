services:
  vpn:
    image: apps.test/openvpn:1
    restart: unless-stopped
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    sysctls:
      net.ipv4.ip_forward: 1
    ports: ["1194:1194/udp"]
    volumes:
      - ./openvpn.conf:/etc/openvpn/openvpn.conf:ro
      - ./push-route.sh:/etc/openvpn/push-route.sh:ro
  intranet:
    image: apps.test/nginx:1
    restart: unless-stopped
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
