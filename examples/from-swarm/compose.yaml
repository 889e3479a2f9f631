# Written for Swarm mode and Traefik. Only the service traefik was removed: Weft's router reads its labels.
#
#   weft route import compose.yaml    # shows how each route will be served
#   weft stack deploy shop

version: "3.8"

services:
  front:
    image: nginx:1.27
    deploy:
      replicas: 2
      labels:
        - traefik.enable=true
        - traefik.http.routers.front.rule=Host(`shop.example.com`)
        - traefik.http.services.front.loadbalancer.server.port=80

  api:
    image: caddy:2
    command: [caddy, respond, --listen, ":80", "path={http.request.uri}"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.api.rule=Host(`shop.example.com`) && PathPrefix(`/api`)
        - traefik.http.routers.api.middlewares=api-strip
        - traefik.http.middlewares.api-strip.stripprefix.prefixes=/api
        - traefik.http.services.api.loadbalancer.server.port=80
