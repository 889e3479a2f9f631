# Sends the output of all tasks to a TCP port, as one JSON object per line.
#
# 1. Let Docker write whose line it is: add this to /etc/docker/daemon.json on every node, and restart Docker. It applies
#    to new containers. A single service can have the same under `logging: {options: {labels: ...}}`.
#
#      "log-opts": {"labels": "com.docker.stack.namespace,com.docker.swarm.service.name,com.docker.swarm.task.id"}
#
# 2. LOG_HOST=logs.internal LOG_PORT=5140 weft stack deploy --build shipping

services:
  collector:
    image: log-collector:1
    build: .
    command: [/usr/sbin/syslog-ng, --foreground, --no-caps, --stderr, --cfgfile, /etc/shipping.conf]
    environment:
      LOG_HOST: ${LOG_HOST:?the address of the receiver}
      LOG_PORT: ${LOG_PORT:-5140}
      NODE: "{{.Node.Hostname}}"
    network_mode: host
    # Its own complaints about the receiver are not sent there.
    logging: {driver: local}
    volumes:
      - ${DOCKER_DIR:-/var/lib/docker}/containers:/logs/containers:ro
      - ${WEFT_DIR:-/var/lib/weft}/logs:/logs/weft:ro
      - positions:/var/lib/syslog-ng
    configs:
      - {source: shipping, target: /etc/shipping.conf}
    deploy:
      mode: global

volumes:
  positions:
    labels: {weft.backup.schedule: manual}

configs:
  shipping: {file: syslog-ng.conf}
