x-users: &users
  MARIADB_ROOT_PASSWORD: example
  MARIADB_REPLICATION_USER: replicator
  MARIADB_REPLICATION_PASSWORD: example

services:
  primary:
    image: apps.test/mariadb:1
    restart: unless-stopped
    command: --log-bin --log-basename=mariadb
    environment: *users
    ports: ["3306:3306"]
    volumes: ["primary:/var/lib/mysql"]
  replica:
    image: apps.test/mariadb:1
    restart: unless-stopped
    command: --server-id=2 --log-basename=mariadb
    environment:
      <<: *users
      MARIADB_MASTER_HOST: primary
    ports: ["3307:3306"]
    volumes: ["replica:/var/lib/mysql"]
    depends_on: [primary]
volumes:
  primary:
  replica:
