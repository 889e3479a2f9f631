x-node: &node
  image: apps.test/redis:1
  restart: unless-stopped
  command: redis-server --cluster-enabled yes --cluster-node-timeout 5000 --appendonly yes
  healthcheck:
    test: [CMD, redis-cli, ping]
    interval: 5s

services:
  redis-1:
    <<: *node
    ports: ["7001:6379"]
    volumes: ["data-1:/data"]
    networks:
      cluster: {ipv4_address: 172.28.0.11}
  redis-2:
    <<: *node
    ports: ["7002:6379"]
    volumes: ["data-2:/data"]
    networks:
      cluster: {ipv4_address: 172.28.0.12}
  redis-3:
    <<: *node
    ports: ["7003:6379"]
    volumes: ["data-3:/data"]
    networks:
      cluster: {ipv4_address: 172.28.0.13}
  create:
    image: apps.test/redis:1
    command: >-
      sh -c "redis-cli -h 172.28.0.11 cluster info | grep cluster_known_nodes:3 ||
      redis-cli --cluster create 172.28.0.11:6379 172.28.0.12:6379 172.28.0.13:6379 --cluster-yes"
    networks: [cluster]
    depends_on:
      redis-1: {condition: service_healthy}
      redis-2: {condition: service_healthy}
      redis-3: {condition: service_healthy}
networks:
  cluster:
    driver: bridge
    ipam:
      config: [{subnet: 172.28.0.0/24}]
volumes:
  data-1:
  data-2:
  data-3:
