services:
  app:
    image: apps.test/python:1
    restart: unless-stopped
    command: python /app.py
    init: true
    volumes: ["./app.py:/app.py:ro"]
  statsd:
    image: apps.test/statsd:1
    restart: unless-stopped
    ports: ["8125:8125/udp", "8126:8126"]
