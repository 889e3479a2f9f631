services:
  mongo1:
    image: apps.test/mongo:1
    restart: unless-stopped
    command: mongod --replSet rs0 --bind_ip localhost,mongo1
    ports: ["27011:27017"]
    volumes: ["mongo1:/data/db"]
  mongo2:
    image: apps.test/mongo:1
    restart: unless-stopped
    command: mongod --replSet rs0 --bind_ip localhost,mongo2
    ports: ["27012:27017"]
    volumes: ["mongo2:/data/db"]
  mongo3:
    image: apps.test/mongo:1
    restart: unless-stopped
    command: mongod --replSet rs0 --bind_ip localhost,mongo3
    ports: ["27013:27017"]
    volumes: ["mongo3:/data/db"]
volumes:
  mongo1:
  mongo2:
  mongo3:
