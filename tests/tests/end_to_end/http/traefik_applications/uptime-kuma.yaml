# Uptime Kuma: the labels of Reverse-Proxy.md
# in github.com/louislam/uptime-kuma-wiki at f01c23b42b31.
services:
  uptime-kuma:
    image: stand-in:8080
    pull_policy: never
    command: ["3001"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.uptime-kuma.rule=Host(`uptime-kuma.example.com`)
        - traefik.http.routers.uptime-kuma.entrypoints=https
        - traefik.http.routers.uptime-kuma.tls=true
        - traefik.http.routers.uptime-kuma.tls.certresolver=myresolver
        - traefik.http.services.uptime-kuma.loadBalancer.server.port=3001
