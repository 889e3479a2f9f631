services:
  primary:
    image: apps.test/redis:1
    restart: unless-stopped
    command: redis-server --appendonly yes
    ports: ["6379:6379"]
    volumes: ["data:/data"]
  replica:
    image: apps.test/redis:1
    restart: unless-stopped
    command: redis-server --replicaof primary 6379
    ports: ["6380:6379"]
    depends_on: [primary]
volumes:
  data:
