# Prometheus, with the metrics of Weft and of every machine. It publishes no port:
#
#   weft stack deploy monitoring
#   weft forward monitoring_prometheus 9090    # then open http://localhost:9090

services:
  prometheus:
    image: prom/prometheus:v3.5.0
    # To open the socket, through which it finds the nodes.
    user: "0"
    labels: {weft.node-access: "true"}
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - data:/prometheus
    configs:
      - {source: prometheus, target: /etc/prometheus/prometheus.yml}
      - {source: rules, target: /etc/prometheus/weft.rules.yml}
    deploy:
      placement:
        constraints: [node.role == manager]

  node-exporter:
    image: prom/node-exporter:v1.9.1
    command: [--path.rootfs=/host]
    # It then listens on port 9100 of every node: keep that closed to the internet.
    network_mode: host
    pid: host
    volumes: ["/:/host:ro"]
    deploy:
      mode: global

volumes:
  data:
    labels: {weft.backup.schedule: manual}

configs:
  prometheus: {file: prometheus.yml}
  rules: {file: ../../deploy/monitoring/weft.rules.yml}
