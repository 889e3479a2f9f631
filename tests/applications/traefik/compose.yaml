services:
  traefik:
    image: apps.test/traefik:1
    restart: unless-stopped
    command: --providers.docker --providers.docker.exposedbydefault=false
    ports: ["8093:80"]
    volumes: ["${DOCKER_SOCKET}:/var/run/docker.sock"]
  web:
    image: apps.test/nginx:1
    restart: unless-stopped
    labels:
      - traefik.enable=true
      - traefik.http.routers.provider.rule=Host(`provider.test`)
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
