# Miniflux: the labels of contrib/docker-compose/traefik.yml
# in github.com/miniflux/v2 at 050af809ff54.
services:
  miniflux:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.miniflux.rule=Host(`miniflux.example.com`)
        - traefik.http.routers.miniflux.entrypoints=websecure
        - traefik.http.routers.miniflux.tls.certresolver=myresolver
