services:
  coturn:
    image: apps.test/coturn:1
    restart: unless-stopped
    command: turnserver --log-file=stdout --external-ip=${FIRST_HOST}
    network_mode: host
    deploy: {placement: {constraints: [node.hostname == n1]}}
    volumes: ["./turnserver.conf:/etc/turnserver.conf:ro"]
