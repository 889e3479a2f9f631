# A file for Docker Compose, which "docker stack deploy" refuses.
name: blog
services:
  blog:
    image: ghost:5
    restart: unless-stopped
    ports:
      - target: 2368
        published: "80"
    environment: {url: http://localhost, debug: true}
    depends_on:
      db: {condition: service_started}
  db:
    image: mysql:8
    shm_size: 128m
    volumes: [db:/var/lib/mysql]
    environment: [MYSQL_ALLOW_EMPTY_PASSWORD=yes]
  admin:
    image: adminer
    profiles: [debug]
volumes:
  db:
