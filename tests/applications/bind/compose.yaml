services:
  bind:
    image: apps.test/bind:1
    restart: unless-stopped
    ports: ["53:53/udp", "53:53/tcp"]
    volumes:
      - ./named.conf:/etc/bind/named.conf:ro
      - zones:/var/lib/bind
volumes:
  zones:
