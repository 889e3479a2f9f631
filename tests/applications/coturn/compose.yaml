services:
  coturn:
    image: apps.test/coturn:1
    restart: unless-stopped
    ports: ["3478:3478/udp", "3478:3478/tcp", "49160-49200:49160-49200/udp"]
    volumes: ["./turnserver.conf:/etc/turnserver.conf:ro", "state:/var/lib/coturn"]
volumes:
  state:
