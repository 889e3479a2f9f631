services:
  primary:
    image: apps.test/postgres:1
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD: example
    ports: ["5432:5432"]
    volumes:
      - primary:/var/lib/postgresql/data
      - ./replication.sh:/docker-entrypoint-initdb.d/replication.sh:ro
  replica:
    image: apps.test/postgres:1
    restart: unless-stopped
    user: postgres
    environment:
      PGPASSWORD: example
    command:
      - bash
      - -c
      - |
        until [ -s $$PGDATA/PG_VERSION ] || pg_basebackup -h primary -U postgres -D $$PGDATA -R -c fast; do sleep 1; done
        chmod 700 $$PGDATA
        exec postgres
    ports: ["5433:5432"]
    volumes: ["replica:/var/lib/postgresql/data"]
    depends_on: [primary]
volumes:
  primary:
  replica:
