services:
  web:
    image: apps.test/nginx:1
    restart: unless-stopped
    labels:
      - traefik.enable=true
      - traefik.http.routers.notes.rule=Host(`notes.test`)
      - traefik.http.routers.notes.middlewares=password
      - traefik.http.middlewares.password.basicauth.users=alice:{SHA}w0mcJylzCn+AfvuGdqkty2+KP48=
    volumes:
      - ./nginx.conf:/etc/nginx/conf.d/default.conf:ro
      - notes:/var/lib/nginx/body
  hidden:
    image: apps.test/nginx:1
    restart: unless-stopped
    labels:
      - traefik.http.routers.hidden.rule=Host(`hidden.test`)
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
volumes:
  notes:
