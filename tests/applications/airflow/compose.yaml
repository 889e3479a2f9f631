x-airflow: &airflow
  image: apps.test/airflow:1
  environment:
    AIRFLOW__CORE__EXECUTOR: CeleryExecutor
    AIRFLOW__CORE__LOAD_EXAMPLES: "false"
    AIRFLOW__CORE__FERNET_KEY: ""
    AIRFLOW__CORE__DAGS_ARE_PAUSED_AT_CREATION: "false"
    AIRFLOW__DATABASE__SQL_ALCHEMY_CONN: postgresql+psycopg2://postgres:example@postgres/postgres
    # On a slow machine, the scheduler hangs on a pooled connection that it shares with a child.
    AIRFLOW__DATABASE__SQL_ALCHEMY_POOL_ENABLED: "false"
    AIRFLOW__CELERY__RESULT_BACKEND: db+postgresql://postgres:example@postgres/postgres
    AIRFLOW__CELERY__BROKER_URL: redis://redis:6379/0
    AIRFLOW__CELERY__WORKER_CONCURRENCY: 1
    AIRFLOW__WEBSERVER__WORKERS: 1
    # Airflow's own limits, which a fifth of a core exceeds.
    AIRFLOW__WEBSERVER__WEB_SERVER_MASTER_TIMEOUT: 900
    AIRFLOW__WEBSERVER__WEB_SERVER_WORKER_TIMEOUT: 900
    AIRFLOW__CORE__DAGBAG_IMPORT_TIMEOUT: 300
    AIRFLOW__CORE__DAG_FILE_PROCESSOR_TIMEOUT: 300
    AIRFLOW__CELERY__OPERATION_TIMEOUT: 60
    AIRFLOW__API__AUTH_BACKENDS: airflow.api.auth.backend.basic_auth
    AIRFLOW__SCHEDULER__ENABLE_HEALTH_CHECK: "true"
  volumes: ["./dags:/opt/airflow/dags", "logs:/opt/airflow/logs"]
  depends_on: &stores
    redis: {condition: service_healthy}
    postgres: {condition: service_healthy}

x-server: &server
  <<: *airflow
  restart: always
  depends_on:
    <<: *stores
    init: {condition: service_completed_successfully}

x-times: &times {interval: 30s, timeout: 10s, retries: 5, start_period: 30s}

services:
  postgres:
    image: apps.test/postgres:1
    restart: always
    environment:
      POSTGRES_PASSWORD: example
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -U, postgres], interval: 10s, retries: 5, start_period: 5s}
  redis:
    image: apps.test/redis:1
    restart: always
    healthcheck: {test: [CMD, redis-cli, ping], interval: 10s, timeout: 30s, retries: 50, start_period: 30s}
  init:
    <<: *airflow
    command:
      - sh
      - -c
      - airflow db migrate && airflow users create -u airflow -p airflow -r Admin -f A -l A -e a@example.test
  webserver:
    <<: *server
    command: airflow webserver
    ports: ["8091:8080"]
    healthcheck: {<<: *times, test: [CMD, curl, --fail, "http://localhost:8080/health"]}
  scheduler:
    <<: *server
    command: airflow scheduler
    healthcheck: {<<: *times, test: [CMD, curl, --fail, "http://localhost:8974/health"]}
  worker:
    <<: *server
    command: airflow celery worker
    healthcheck:
      <<: *times
      test:
        - CMD-SHELL
        - >-
          celery --app airflow.providers.celery.executors.celery_executor.app inspect ping -d "celery@$${HOSTNAME}"
          || celery --app airflow.executors.celery_executor.app inspect ping -d "celery@$${HOSTNAME}"
  triggerer:
    <<: *server
    command: airflow triggerer
    healthcheck:
      <<: *times
      test: [CMD-SHELL, 'airflow jobs check --job-type TriggererJob --hostname "$${HOSTNAME}"']
volumes:
  db:
  logs:
