# Gitea: the labels of docs/content/administration/reverse-proxies.en-us.md
# in github.com/go-gitea/gitea at 0c35669ed293.
# The variant with a sub-path.
services:
  gitea:
    image: stand-in:8080
    pull_policy: never
    command: ["3000"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.gitea.rule=Host(`gitea.example.com`) && PathPrefix(`/gitea`)
        - traefik.http.services.gitea-websecure.loadbalancer.server.port=3000
        - traefik.http.middlewares.gitea-stripprefix.stripprefix.prefixes=/gitea
        - traefik.http.routers.gitea.middlewares=gitea-stripprefix
