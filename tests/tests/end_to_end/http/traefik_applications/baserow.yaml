# Baserow: the labels of docs/installation/install-with-traefik.md
# in github.com/baserow/baserow at 007f4d83dc8e.
services:
  baserow:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.baserow.rule=Host(`baserow.example.com`)
