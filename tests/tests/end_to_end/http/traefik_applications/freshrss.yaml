# FreshRSS: the labels of Docker/freshrss/docker-compose-proxy.yml
# in github.com/FreshRSS/FreshRSS at 0b3e0ff29646.
services:
  freshrss:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.middlewares.freshrssM1.compress=true
        - traefik.http.middlewares.freshrssM2.headers.browserXssFilter=true
        - traefik.http.middlewares.freshrssM2.headers.forceSTSHeader=true
        - traefik.http.middlewares.freshrssM2.headers.frameDeny=true
        - traefik.http.middlewares.freshrssM2.headers.referrerPolicy=no-referrer-when-downgrade
        - traefik.http.middlewares.freshrssM2.headers.stsSeconds=31536000
        - traefik.http.routers.freshrss.entryPoints=https
        - traefik.http.routers.freshrss.tls.certResolver=letsEncrypt
        - traefik.http.routers.freshrss.tls=true
        - traefik.http.routers.freshrss.middlewares=freshrssM1,freshrssM2
        - traefik.http.routers.freshrss.rule=Host(`freshrss.example.com`)
