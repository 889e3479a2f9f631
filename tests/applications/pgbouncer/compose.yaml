services:
  db:
    image: apps.test/postgres:1
    restart: unless-stopped
    container_name: postgres
    shm_size: 128mb
    environment:
      POSTGRES_PASSWORD: example
    volumes: ["./data:/var/lib/postgresql/data"]
  pgbouncer:
    image: apps.test/pgbouncer:1
    restart: unless-stopped
    environment:
      DB_HOST: postgres
      DB_USER: postgres
      DB_PASSWORD: example
      AUTH_TYPE: scram-sha-256
      POOL_MODE: transaction
    ports: ["6432:5432"]
    depends_on: [db]
