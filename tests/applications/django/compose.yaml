x-app: &app
  image: apps.test/django:1
  environment:
    DB_HOST: db
    DB_PASSWORD: example

services:
  db:
    image: apps.test/postgres:1
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD: example
    volumes:
      - db:/var/lib/postgresql/data
      - ./init.sql:/docker-entrypoint-initdb.d/init.sql:ro
    healthcheck:
      test: pg_isready -U postgres
      interval: 10s
      timeout: 5s
      retries: 5
  migrate:
    <<: *app
    command: python -m django migrate
    depends_on:
      db: {condition: service_healthy}
  web:
    <<: *app
    restart: unless-stopped
    volumes: ["media:/media"]
    depends_on:
      migrate: {condition: service_completed_successfully}
  nginx:
    image: apps.test/nginx:1
    restart: unless-stopped
    ports: ["8000:80"]
    volumes:
      - ./nginx.conf:/etc/nginx/conf.d/default.conf:ro
      - media:/media:ro
    depends_on: [web]
volumes:
  db:
  media:
