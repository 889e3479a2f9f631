services:
  influxdb:
    image: apps.test/influxdb:1
    restart: unless-stopped
    ports: ["8086:8086"]
    volumes: ["data:/var/lib/influxdb"]
    healthcheck:
      test: curl -f http://localhost:8086/ping
      interval: 30s
      timeout: 10s
volumes:
  data:
