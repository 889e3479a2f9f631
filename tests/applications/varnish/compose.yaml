services:
  varnish:
    image: apps.test/varnish:1
    restart: unless-stopped
    ports: ["8088:80"]
    volumes: ["./default.vcl:/etc/varnish/default.vcl:ro"]
    tmpfs: ["/var/lib/varnish/varnishd:exec"]
    depends_on: [web]
  web:
    image: apps.test/nginx:1
    restart: unless-stopped
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
