# mailcow: the labels of docs/post_installation/reverse-proxy/r_p-traefik3.en.md
# in github.com/mailcow/mailcow-dockerized-docs at 380f81eefa09.
services:
  nginx-mailcow:
    image: stand-in:8080
    pull_policy: never
    command: ["8080"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.mailcow-autodiscover.entrypoints=websecure
        - traefik.http.routers.mailcow-autodiscover.rule=Host(`autodiscover.example.com`) && Path(`/autodiscover/autodiscover.xml`)
        - traefik.http.routers.mailcow-autodiscover.tls.certresolver=cloudflare
        - traefik.http.routers.mailcow-autodiscover.service=mailcow-svc
        - traefik.http.routers.mailcow-autoconfig.entrypoints=websecure
        - traefik.http.routers.mailcow-autoconfig.rule=Host(`autoconfig.example.com`)&& Path(`/mail/config-v1.1.xml`)
        - traefik.http.routers.mailcow-autoconfig.tls.certresolver=cloudflare
        - traefik.http.routers.mailcow-autoconfig.service=mailcow-svc
        - traefik.http.routers.mailcow.entrypoints=websecure
        - traefik.http.routers.mailcow.rule=Host(`mailcow.example.com`)
        - traefik.http.routers.mailcow.tls=true
        - traefik.http.routers.mailcow.tls.certresolver=cloudflare
        - traefik.http.routers.mailcow.service=mailcow-svc
        - traefik.http.services.mailcow-svc.loadbalancer.server.port=8080
        - traefik.docker.network=proxy
