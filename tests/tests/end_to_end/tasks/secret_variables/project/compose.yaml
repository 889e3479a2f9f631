# An application as it is written for Docker Compose. Nothing here says which variables are secret.
x-quick: &quick
  pull_policy: never
  deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}

services:
  db:
    <<: *quick
    image: apps.test/postgres:1
    environment:
      POSTGRES_USER: app
      POSTGRES_PASSWORD: ${DB_PASSWORD}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1 -U app, interval: 1s, start_period: 1m}

  cache:
    <<: *quick
    image: apps.test/redis:1
    command: redis-server --requirepass ${CACHE_PASSWORD}
    healthcheck:
      test: redis-cli -a ${CACHE_PASSWORD} ping | grep PONG
      interval: 1s
      start_period: 1m

  app:
    <<: *quick
    image: apps.test/postgres:1
    command: [sh, -c, "install -D /page /www/cgi-bin/page && exec busybox httpd -f -h /www"]
    stop_signal: SIGKILL
    environment:
      DATABASE_URL: postgres://app:${DB_PASSWORD}@db/app
      CACHE_PASSWORD:
      GREETING: ${PLAIN}
    configs: [page, plain0, plain1, plain2]
    ports: ["8080:80"]
    depends_on:
      db: {condition: service_healthy}
      cache: {condition: service_healthy}

  # Saves what it gets in each place where a secret variable is allowed.
  recorder:
    <<: *quick
    image: apps.test/redis:1
    entrypoint: [sh, /record, "${ODD}"]
    command: ["${ODD}"]
    stop_signal: SIGKILL
    environment:
      IN_ENVIRONMENT: ${ODD}
      # The value of ODD has the text of a reference to this one.
      OTHER: ${DB_PASSWORD}
    env_file: recorder.env
    healthcheck:
      # Once as an argument, and once within the script of a shell, which must not expand it again.
      test: [CMD, sh, -c, 'printf %s "$$0" >/tmp/healthcheck; printf %s "${ODD}" >/tmp/script', "${ODD}"]
      interval: 1s
    configs: [record]
    secrets: [odd]
    volumes: ["records:/data"]

volumes:
  data:
  records:
    labels:
      weft.backup.dump: printf %s "$$IN_ENVIRONMENT" | tee /tmp/dump

secrets:
  odd: {content: "${ODD}"}

configs:
  page: {file: page.sh}
  record: {file: record.sh}
  # Docker's API shows these in base64, which gives the search a control for each alignment.
  plain0: {content: "${PLAIN}"}
  plain1: {content: "1${PLAIN}"}
  plain2: {content: "12${PLAIN}"}
