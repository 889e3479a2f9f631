x-app: &app
  image: apps.test/celery:1
  restart: unless-stopped
  environment:
    REDIS_URL: redis://redis:6379/0
  depends_on:
    redis: {condition: service_healthy}

services:
  api:
    <<: *app
    command: python -m uvicorn main:api --host 0.0.0.0
    ports: ["8085:8000"]
  worker:
    <<: *app
    command: python -m celery -A main.queue worker --concurrency 1
  redis:
    image: apps.test/redis:1
    restart: unless-stopped
    command: redis-server --appendonly yes
    volumes: ["data:/data"]
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 5s
volumes:
  data:
