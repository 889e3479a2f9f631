# PhotoPrism: the labels of docs/getting-started/proxies/traefik.md
# in github.com/photoprism/photoprism-docs at 067c7cbcf8df.
services:
  photoprism:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.photoprism.rule=Host(`photoprism.example.com`)
        - traefik.http.routers.photoprism.tls=true
        - traefik.http.routers.photoprism.tls.certresolver=myresolver
