services:
  chat:
    image: apps.test/socketio:1
    restart: unless-stopped
    init: true
    deploy:
      replicas: 2
  nginx:
    image: apps.test/nginx:1
    restart: unless-stopped
    ports: ["8084:80"]
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
    depends_on: [chat]
