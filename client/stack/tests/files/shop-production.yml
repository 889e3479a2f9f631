# Second file for shop.yml: refused alone, since its service has no image.
services:
  web:
    environment: [MODE=production]
    ports: !override ["80:80"]
    deploy: {replicas: 5}
