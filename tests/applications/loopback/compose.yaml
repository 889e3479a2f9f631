# A database proxy beside its client, as with Cloud SQL's.
services:
  db:
    image: apps.test/postgres:1
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD: example
    volumes: ["data:/var/lib/postgresql/data"]
  pgbouncer:
    image: apps.test/pgbouncer:1
    restart: unless-stopped
    environment:
      DB_HOST: 127.0.0.1
      DB_PORT: 15432
      DB_USER: postgres
      DB_PASSWORD: example
      AUTH_TYPE: scram-sha-256
      POOL_MODE: transaction
      # The proxy starts a moment later.
      SERVER_LOGIN_RETRY: 1
    ports: ["6433:5432"]
  proxy:
    image: apps.test/socat:1
    restart: unless-stopped
    network_mode: service:pgbouncer
    command: TCP-LISTEN:15432,bind=127.0.0.1,fork,reuseaddr TCP:db:5432
    depends_on: [db]
volumes:
  data:
