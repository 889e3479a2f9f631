services:
  coturn:
    image: apps.test/coturn:1
    restart: unless-stopped
    command: turnserver --log-file=stdout --external-ip=${FIRST_HOST}
    ports: ["3480:3480/udp", "49300-49340:49300-49340/udp"]
    volumes: ["./turnserver.conf:/etc/turnserver.conf:ro"]
