# As written for Interlock: nothing is published, and a variable names the host.
services:
  web:
    image: dockersuccess/webserver
    deploy:
      replicas: 2
      labels:
        com.docker.lb.hosts: ${DOMAIN:-app.dockerdemos.com}
        com.docker.lb.port: 2015
        com.docker.lb.websocket_endpoints: /total
