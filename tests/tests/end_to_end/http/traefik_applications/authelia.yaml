# Authelia: the labels of docs/content/integration/proxies/traefik.md
# in github.com/authelia/authelia at 09b3bb58e368.
# Without its second protected service, whose middleware that page does not define.
services:
  authelia:
    image: stand-in:9091
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.authelia.rule=Host(`authelia.example.com`)
        - traefik.http.routers.authelia.entryPoints=https
        - traefik.http.routers.authelia.tls=true
        - traefik.http.middlewares.authelia.forwardAuth.address=http://authelia:9091/api/authz/forward-auth
        - traefik.http.middlewares.authelia.forwardAuth.trustForwardHeader=true
        - traefik.http.middlewares.authelia.forwardAuth.authResponseHeaders=Authorization,Proxy-Authorization,Remote-User,Remote-Groups,Remote-Email,Remote-Name
  nextcloud:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.nextcloud.rule=Host(`behind-authelia.example.com`)
        - traefik.http.routers.nextcloud.entryPoints=https
        - traefik.http.routers.nextcloud.tls=true
        - traefik.http.routers.nextcloud.middlewares=authelia@docker
