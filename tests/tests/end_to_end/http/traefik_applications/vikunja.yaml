# Vikunja: the labels of src/content/docs/setup/full-docker-example.mdx
# in github.com/go-vikunja/website at 6c080cc6e62f.
services:
  vikunja:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.docker.network=web
        - traefik.http.routers.vikunja.rule=Host(`vikunja.example.com`)
        - traefik.http.routers.vikunja.entrypoints=https
        - traefik.http.routers.vikunja.tls.certResolver=acme
