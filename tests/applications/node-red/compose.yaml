services:
  node-red:
    image: apps.test/node-red:1
    restart: unless-stopped
    environment:
      TZ: Europe/Amsterdam
    ports: ["1880:1880"]
    volumes: ["data:/data"]
volumes:
  data:
