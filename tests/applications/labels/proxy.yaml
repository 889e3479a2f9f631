services:
  traefik:
    image: apps.test/traefik:1
    restart: unless-stopped
    network_mode: host
    command: --providers.docker --providers.docker.exposedbydefault=false
    volumes: ["${DOCKER_SOCKET}:/var/run/docker.sock"]
