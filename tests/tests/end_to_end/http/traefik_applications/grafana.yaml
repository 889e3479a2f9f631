# Grafana: the labels of docs/sources/tutorials/run-grafana-behind-a-proxy/index.md
# in github.com/grafana/grafana at 00e07a29f9ef.
# The variant with a sub-path.
services:
  grafana:
    image: stand-in:8080
    pull_policy: never
    command: ["3000"]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.grafana.rule=Host(`grafana.example.com`) && PathPrefix(`/grafana`)
        - traefik.http.services.grafana.loadbalancer.server.port=3000
