# Gotify: the labels of docs/traefik.md
# in github.com/gotify/website at 8ea673f6dbdf.
services:
  gotify:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.gotify.rule=Host(`gotify.example.com`)
        - traefik.http.routers.gotify.entrypoints=websecure
        - traefik.http.routers.gotify.tls.certresolver=letsencrypt
