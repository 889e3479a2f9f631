services:
  app:
    image: apps.test/node-exporter:1
    restart: unless-stopped
    command: --collector.disable-defaults --collector.uname
    deploy:
      replicas: 3
  prometheus:
    image: apps.test/prometheus:1
    restart: unless-stopped
    ports: ["9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - data:/prometheus
volumes:
  data:
