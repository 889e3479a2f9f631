services:
  tomcat:
    image: apps.test/tomcat:1
    restart: unless-stopped
    volumes:
      - ./index.jsp:/usr/local/tomcat/webapps/ROOT/index.jsp:ro
      - notes:/notes
  haproxy:
    image: apps.test/haproxy:1
    restart: unless-stopped
    ports: ["8082:8080"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    depends_on: [tomcat]
volumes:
  notes:
