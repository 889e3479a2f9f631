# Synapse: the labels of contrib/docker/docker-compose.yml
# in github.com/element-hq/synapse at 1bec3d77bc48.
services:
  synapse:
    image: stand-in:8080
    pull_policy: never
    command: ["8008"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.frontend.rule=Host:synapse.example.com
        - traefik.port=8008
        - traefik.http.routers.http-synapse.entryPoints=http
        - traefik.http.routers.http-synapse.rule=Host(`synapse.example.com`)
        - traefik.http.middlewares.https_redirect.redirectscheme.scheme=https
        - traefik.http.middlewares.https_redirect.redirectscheme.permanent=true
        - traefik.http.routers.http-synapse.middlewares=https_redirect
        - traefik.http.routers.https-synapse.entryPoints=https
        - traefik.http.routers.https-synapse.rule=Host(`synapse.example.com`)
        - traefik.http.routers.https-synapse.service=synapse
        - traefik.http.routers.https-synapse.tls=true
        - traefik.http.services.synapse.loadbalancer.server.port=8008
        - traefik.http.routers.https-synapse.tls.certResolver=le-ssl
