# Swarmprom: the labels of docker-compose.traefik.yml
# in github.com/stefanprodan/swarmprom at 039c52c8680a.
# Without two services whose labels are like those of Prometheus. The password is `secret`.
services:
  grafana:
    image: stand-in:8080
    pull_policy: never
    command: ["3000"]
    deploy:
      labels:
        - traefik.frontend.rule=Host:swarmprom.example.com
        - traefik.enable=true
        - traefik.port=3000
        - traefik.tags=traefik-public
        - traefik.docker.network=traefik-public
        - traefik.redirectorservice.frontend.entryPoints=http
        - traefik.redirectorservice.frontend.redirect.entryPoint=https
        - traefik.webservice.frontend.entryPoints=https
  prometheus:
    image: stand-in:8080
    pull_policy: never
    command: ["9090"]
    deploy:
      labels:
        - traefik.frontend.rule=Host:prometheus.example.com
        - traefik.enable=true
        - traefik.port=9090
        - traefik.tags=traefik-public
        - traefik.docker.network=traefik-public
        - traefik.redirectorservice.frontend.entryPoints=http
        - traefik.redirectorservice.frontend.redirect.entryPoint=https
        - traefik.webservice.frontend.entryPoints=https
        - traefik.frontend.auth.basic.users=admin:$$apr1$$standin$$NyqiWfJaZB4c9/n2b6kK..
