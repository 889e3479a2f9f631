services:
  caddy:
    image: apps.test/caddy:1
    restart: unless-stopped
    ports: ["8083:80"]
    volumes: ["./Caddyfile:/etc/caddy/Caddyfile"]
    networks: [front]
  app:
    image: apps.test/sinatra:1
    restart: unless-stopped
    environment:
      REDIS_URL: redis://redis
    deploy:
      replicas: 2
    networks: [front, back]
  redis:
    image: apps.test/redis:1
    restart: unless-stopped
    command: redis-server --appendonly yes
    volumes: ["data:/data"]
    networks: [back]
networks:
  front:
  back:
    internal: true
volumes:
  data:
