services:
  nats1:
    image: apps.test/nats:1
    restart: unless-stopped
    command: >
      --name nats1 --jetstream --store_dir /data --cluster_name app --cluster nats://0.0.0.0:6222
      --routes nats://nats1:6222,nats://nats2:6222,nats://nats3:6222
    ports: ["4221:4222"]
    volumes: ["nats1:/data"]
  nats2:
    image: apps.test/nats:1
    restart: unless-stopped
    command: >
      --name nats2 --jetstream --store_dir /data --cluster_name app --cluster nats://0.0.0.0:6222
      --routes nats://nats1:6222,nats://nats2:6222,nats://nats3:6222
    ports: ["4222:4222"]
    volumes: ["nats2:/data"]
  nats3:
    image: apps.test/nats:1
    restart: unless-stopped
    command: >
      --name nats3 --jetstream --store_dir /data --cluster_name app --cluster nats://0.0.0.0:6222
      --routes nats://nats1:6222,nats://nats2:6222,nats://nats3:6222
    ports: ["4223:4222"]
    volumes: ["nats3:/data"]
volumes:
  nats1:
  nats2:
  nats3:
