# Portainer: the labels of advanced/reverse-proxy/traefik.md
# in github.com/portainer/portainer-docs at 01f532a856ae.
# The variant for Swarm mode.
services:
  portainer:
    image: stand-in:8080
    pull_policy: never
    command: ["9000", "8000"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.portainer.rule=Host(`portainer.example.com`)
        - traefik.http.routers.portainer.entrypoints=web
        - traefik.http.services.portainer.loadbalancer.server.port=9000
        - traefik.http.routers.portainer.service=portainer
        - traefik.http.routers.edge.rule=Host(`edge.example.com`)
        - traefik.http.routers.edge.entrypoints=web
        - traefik.http.services.edge.loadbalancer.server.port=8000
        - traefik.http.routers.edge.service=edge
