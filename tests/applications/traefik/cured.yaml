services:
  traefik:
    image: apps.test/traefik:1
    restart: unless-stopped
    deploy: {placement: {constraints: [node.hostname == n1]}}
    command: --providers.docker --providers.docker.exposedbydefault=false
    ports: ["8093:80"]
    volumes: ["${DOCKER_SOCKET}:/var/run/docker.sock"]
  web:
    image: apps.test/nginx:1
    restart: unless-stopped
    deploy: {placement: {constraints: [node.hostname == n1]}}
    labels:
      - traefik.enable=true
      - traefik.http.routers.provider.rule=Host(`provider.test`)
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
