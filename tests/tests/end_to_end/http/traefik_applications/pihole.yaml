# Pi-hole: the labels of docs/guides/webserver/traefik-v2-docker.md
# in github.com/pi-hole/docs at 1b7c376e33f6.
services:
  pihole:
    image: stand-in:8080
    pull_policy: never
    command: ["80"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.pihole.rule=Host(`pihole.example.com`)
        - traefik.http.routers.pihole.entrypoints=websecure
        - traefik.http.routers.pihole.tls=true
        - traefik.http.routers.pihole.tls.certresolver=letsencrypt
        - traefik.http.routers.pihole.tls.domains[0].main=pihole.example.com
        - traefik.http.routers.pihole.tls.domains[0].sans=pihole.example.com
        - traefik.http.services.pihole.loadbalancer.server.port=80
