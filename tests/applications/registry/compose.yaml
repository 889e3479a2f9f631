services:
  registry:
    image: apps.test/registry:1
    restart: unless-stopped
    ports: ["5001:5000"]
    volumes: ["./data:/var/lib/registry"]
