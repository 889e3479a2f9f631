# Refused, with every fault at once.
services:
  web:
    imgae: nginx
    image: nginx
    ports: ["80:80", "8000-8010:80-81"]
    networks: [backend]
    secrets: [db-password]
    userns_mode: private
    deploy: {replicas: two}
networks:
  back-end:
secrets:
  db_password: {external: true}
