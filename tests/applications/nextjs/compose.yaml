services:
  web:
    image: apps.test/nextjs:1
    restart: unless-stopped
    ports: ["3000:3000"]
