# Swarm's virtual IPs need IPVS, which not every kernel has.
version: "3.8"
services:
  web:
    image: shop:1
    command: [serve, "80"]
    secrets: [pw]
    networks: [proxy, inner]
    deploy:
      replicas: 2
      endpoint_mode: dnsrr
      labels:
        traefik.enable: "true"
        traefik.http.routers.shop.rule: Host(`shop.example.com`)
        traefik.http.routers.shop.entrypoints: web
        traefik.http.routers.shop-tls.rule: Host(`shop.example.com`)
        traefik.http.routers.shop-tls.entrypoints: websecure
        traefik.http.routers.shop-tls.tls: "true"
        traefik.http.services.shop.loadbalancer.server.port: "80"
  db:
    image: shop:1
    command: [database]
    stop_signal: SIGINT
    volumes: ["db:/data"]
    networks: [inner]
    deploy:
      endpoint_mode: dnsrr
      placement: {constraints: [node.hostname==n2]}
networks:
  proxy: {external: true}
  inner:
volumes:
  db:
secrets:
  pw: {file: ./pw}
