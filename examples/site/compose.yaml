# Miniflux, a feed reader, with its database.
#
#   printf 'DOMAIN=feeds.example.com\nDB_PASSWORD=%s\nADMIN_PASSWORD=%s\n' \
#       "$(openssl rand -hex 16)" "$(openssl rand -hex 16)" > .env
#   weft cluster update --acme-email YOUR_EMAIL
#   weft backup target add offsite s3://bucket/site --credentials-stdin < s3.env > recovery.key
#   weft stack deploy site

x-app: &app
  image: miniflux/miniflux:2.3.3
  secrets: [db-url, admin-password]

services:
  migrate:
    <<: *app
    # Migrates, creates the admin and exits. Miniflux takes no lock for either, so replicas would race.
    command: [miniflux, -run-cleanup-tasks]
    environment:
      DATABASE_URL_FILE: /run/secrets/db-url
      RUN_MIGRATIONS: 1
      CREATE_ADMIN: 1
      ADMIN_USERNAME: admin
      ADMIN_PASSWORD_FILE: /run/secrets/admin-password
    depends_on:
      db: {condition: service_healthy}

  web:
    <<: *app
    environment:
      BASE_URL: https://${DOMAIN:?set it in .env}
      DATABASE_URL_FILE: /run/secrets/db-url
    depends_on:
      migrate: {condition: service_completed_successfully}
    deploy:
      replicas: 2
      update_config: {order: start-first}
      labels:
        weft.http.host: ${DOMAIN}
        weft.http.port: 8080
        weft.http.tls: auto

  db:
    image: postgres:17.6-bookworm
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db-password
    secrets: [db-password]
    volumes: [data:/var/lib/postgresql/data]
    healthcheck:
      test: pg_isready -h localhost -U postgres
      interval: 5s

volumes:
  data:
    labels:
      weft.backup.to: offsite
      weft.backup.schedule: "@hourly"
      weft.backup.keep: 24h,30d,12m

secrets:
  db-password: {environment: DB_PASSWORD}
  admin-password: {environment: ADMIN_PASSWORD}
  db-url:
    content: postgres://postgres:${DB_PASSWORD:?set it in .env}@db/postgres?sslmode=disable
