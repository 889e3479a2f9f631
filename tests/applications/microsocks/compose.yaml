services:
  socks:
    image: apps.test/microsocks:1
    restart: unless-stopped
    command: -u user -P example
    init: true
    read_only: true
    cap_drop: [ALL]
    ports: ["1080:1080"]
  wiki:
    image: apps.test/nginx:1
    restart: unless-stopped
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
    networks:
      default:
        aliases: [wiki.corp.test]
