# Navidrome: the labels of contrib/docker-compose/docker-compose-traefik.yml
# in github.com/navidrome/navidrome at 0d15044adfb2.
services:
  navidrome:
    image: stand-in:8080
    pull_policy: never
    command: ["4533"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.navidrome.rule=Host(`navidrome.example.com`)
        - traefik.http.routers.navidrome.entrypoints=websecure
        - traefik.http.routers.navidrome.tls=true
        - traefik.http.routers.navidrome.tls.certresolver=tc
        - traefik.http.services.navidrome.loadbalancer.server.port=4533
