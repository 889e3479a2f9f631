# Dozzle: the labels of docs/guide/authentication.md
# in github.com/amir20/dozzle at 06bf8a312ffd.
services:
  authelia:
    image: stand-in:9091
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.authelia.rule=Host(`dozzle-login.example.com`)
        - traefik.http.routers.authelia.entrypoints=https
        - traefik.http.routers.authelia.tls=true
        - traefik.http.routers.authelia.tls.options=default
        - traefik.http.middlewares.authelia.forwardauth.address=http://authelia:9091/api/verify?rd=https://dozzle-login.example.com
        - traefik.http.middlewares.authelia.forwardauth.trustForwardHeader=true
        - traefik.http.middlewares.authelia.forwardauth.authResponseHeaders=Remote-User,Remote-Groups,Remote-Name,Remote-Email
  dozzle:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.dozzle.rule=Host(`dozzle.example.com`)
        - traefik.http.routers.dozzle.entrypoints=https
        - traefik.http.routers.dozzle.tls=true
        - traefik.http.routers.dozzle.tls.options=default
        - traefik.http.routers.dozzle.middlewares=authelia@docker
