# Tinyauth: the labels of docker-compose.example.yml
# in github.com/steveiliop56/tinyauth at 14ce8ecf986f.
services:
  whoami:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.nginx.rule=Host(`behind-tinyauth.example.com`)
        - traefik.http.routers.nginx.middlewares=tinyauth
  tinyauth:
    image: stand-in:3000
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.tinyauth.rule=Host(`tinyauth.example.com`)
        - traefik.http.middlewares.tinyauth.forwardauth.address=http://tinyauth:3000/api/auth/traefik
