services:
  form:
    image: apps.test/debian:1
    restart: unless-stopped
    command: httpd -f -h /www
    init: true
    ports: ["8025:80"]
    volumes: ["./send.sh:/www/cgi-bin/send:ro"]
  postfix:
    image: apps.test/postfix:1
    restart: unless-stopped
    environment:
      POSTFIX_mynetworks: 127.0.0.0/8 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16
      POSTFIX_default_transport: lmtp:inet:dovecot:24
  dovecot:
    image: apps.test/dovecot:1
    restart: unless-stopped
    ports: ["143:143"]
    volumes: ["mail:/srv/mail"]
volumes:
  mail:
