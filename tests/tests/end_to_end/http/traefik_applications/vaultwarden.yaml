# Vaultwarden: the labels of Proxy-examples.md
# in github.com/kagiko/vaultwarden-wiki at 4fc6807a9570.
# That repository is a copy of the project's wiki.
services:
  vaultwarden:
    image: stand-in:8080
    pull_policy: never
    command: ["80"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.docker.network=traefik
        - traefik.http.middlewares.redirect-https.redirectScheme.scheme=https
        - traefik.http.middlewares.redirect-https.redirectScheme.permanent=true
        - traefik.http.routers.bitwarden-https.rule=Host(`vaultwarden.example.com`)
        - traefik.http.routers.bitwarden-https.entrypoints=websecure
        - traefik.http.routers.bitwarden-https.tls=true
        - traefik.http.routers.bitwarden-https.service=bitwarden
        - traefik.http.routers.bitwarden-http.rule=Host(`vaultwarden.example.com`)
        - traefik.http.routers.bitwarden-http.entrypoints=web
        - traefik.http.routers.bitwarden-http.middlewares=redirect-https
        - traefik.http.routers.bitwarden-http.service=bitwarden
        - traefik.http.services.bitwarden.loadbalancer.server.port=80
