version: "3.8"
services:
  traefik:
    image: traefik:3
    command:
      - --providers.swarm.endpoint=unix:///var/run/docker.sock
      - --providers.swarm.exposedbydefault=false
      - --providers.swarm.network=proxy
      - --entrypoints.web.address=:80
      - --entrypoints.websecure.address=:443
      - --global.checknewversion=false
    ports:
      - {target: 80, published: 80, mode: host}
      - {target: 443, published: 443, mode: host}
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    networks: [proxy]
    deploy:
      mode: global
      placement: {constraints: [node.role == manager]}
networks:
  proxy: {external: true}
