# Immich: the labels of docs/docs/administration/reverse-proxy.md
# in github.com/immich-app/immich at 003cbadb639d.
services:
  immich-server:
    image: stand-in:8080
    pull_policy: never
    command: ["3001"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.immich.entrypoints=websecure
        - traefik.http.routers.immich.rule=Host(`immich.example.com`)
        - traefik.http.services.immich.loadbalancer.server.port=3001
