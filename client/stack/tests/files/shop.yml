# Most of what stacks use: anchors, defaults, secrets, configs, health checks, placement.
version: "3.8"

x-logging: &logging
  logging:
    driver: json-file
    options: {max-size: 10m}

services:
  web:
    <<: *logging
    image: nginx:${NGINX_VERSION:-1.27}
    ports:
      - "8080:80"
      - "127.0.0.1:8081:81"
    configs:
      - source: site
        target: /etc/nginx/conf.d/default.conf
        mode: 0440
    networks: [front]
    depends_on:
      api:
        condition: service_healthy
    deploy:
      replicas: 2
      labels:
        - traefik.enable=true
        - traefik.http.routers.shop.rule=Host(`${DOMAIN:-shop.example}`)
        - traefik.http.services.shop.loadbalancer.server.port=80
      update_config: {order: start-first, delay: 10s}

  api:
    <<: *logging
    image: registry.example:5000/shop/api:2.1
    command: serve --price '$$5'
    hostname: "api-{{.Task.Slot}}"
    environment:
      DB_HOST: db
      DB_PASSWORD_FILE: /run/secrets/db-password
      DEBUG: false
    secrets: [db-password]
    networks:
      front:
      back: {aliases: [backend]}
    healthcheck:
      test: [CMD, wget, -qO-, http://localhost:8000/health]
      interval: 10s
      retries: 3
    deploy:
      replicas: 3
      placement:
        constraints: [node.role == worker]
        max_replicas_per_node: 1
      resources:
        limits: {cpus: 0.50, memory: 256M}

  db:
    image: postgres:16
    environment: [POSTGRES_PASSWORD_FILE=/run/secrets/db-password]
    secrets: [db-password]
    volumes: [data:/var/lib/postgresql/data]
    networks: [back]
    stop_grace_period: 1m
    deploy:
      placement:
        constraints: [node.labels.disk == ssd]

  agent:
    image: example/agent
    volumes: [/var/run/docker.sock:/var/run/docker.sock:ro]
    networks: [back]
    deploy: {mode: global}

networks:
  front:
  back: {internal: true}

volumes:
  data:

secrets:
  db-password: {file: ./db-password.txt}

configs:
  site:
    content: |
      server { listen 80; location / { proxy_pass http://api:8000; } }
