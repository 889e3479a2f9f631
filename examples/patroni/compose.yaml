# PostgreSQL that fails over by itself: three servers under Patroni, etcd for their elections, and HAProxy, which gives
# the current primary one name. It needs three nodes.
#
#   printf 'DB_PASSWORD=%s\nREPLICATION_PASSWORD=%s\n' "$(openssl rand -hex 16)" "$(openssl rand -hex 16)" > .env
#   weft stack deploy pg
#   weft exec pg_db.1 -- patronictl -c /run/secrets/patroni list
#
# Applications on the network pg_clients connect to postgres://postgres:DB_PASSWORD@primary/postgres, and must connect
# again after a failover. A commit returns once two servers have it, so writes stop while only one is left.

x-image: &image
  image: patroni:3
  build: .

# Without health checks: a member that has lost its peers gains nothing from a restart.
x-members: &members
  replicas: 3
  placement: {max_replicas_per_node: 1}
  update_config: {delay: 30s}

services:
  etcd:
    <<: *image
    command: [etcd]
    hostname: etcd-{{.Task.Slot}}
    environment:
      ETCD_NAME: etcd-{{.Task.Slot}}
      ETCD_DATA_DIR: /data/etcd
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd-{{.Task.Slot}}:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd-{{.Task.Slot}}:2379
      ETCD_INITIAL_CLUSTER: etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
      ETCD_PRE_VOTE: "true"
      ETCD_AUTO_COMPACTION_RETENTION: 1h
    volumes: [etcd:/data]
    networks: [members]
    deploy: *members

  db:
    <<: *image
    command: [patroni, /run/secrets/patroni]
    hostname: db-{{.Task.Slot}}
    environment:
      PATRONI_NAME: db-{{.Task.Slot}}
      PATRONI_RESTAPI_CONNECT_ADDRESS: db-{{.Task.Slot}}:8008
      PATRONI_POSTGRESQL_CONNECT_ADDRESS: db-{{.Task.Slot}}:5432
    secrets: [patroni]
    volumes: [db:/data]
    networks: [members]
    stop_grace_period: 1m
    deploy: *members

  primary:
    <<: *image
    command: [haproxy, -f, /haproxy]
    configs: [haproxy]
    networks: [members, clients]
    deploy:
      replicas: 2
      update_config: {order: start-first}

networks:
  # etcd and Patroni's API ask for no password, so applications stay out of this one.
  members:
  clients:

volumes:
  etcd: {name: "{{.Service.Name}}-{{.Task.Slot}}"}
  db: {name: "{{.Service.Name}}-{{.Task.Slot}}"}

secrets:
  patroni:
    content: |
      scope: pg
      etcd3: {hosts: "etcd-1:2379,etcd-2:2379,etcd-3:2379"}
      restapi: {listen: "0.0.0.0:8008"}
      bootstrap:
        initdb: [data-checksums, {encoding: UTF8}, {locale: C}]
        dcs:
          ttl: 20
          loop_wait: 3
          retry_timeout: 6
          synchronous_mode: true
          synchronous_mode_strict: true
          postgresql: {use_pg_rewind: true, parameters: {wal_keep_size: 256MB}}
      postgresql:
        listen: 0.0.0.0:5432
        data_dir: /data/postgres
        bin_dir: /usr/lib/postgresql/15/bin
        pgpass: /tmp/pgpass
        parameters: {unix_socket_directories: /tmp}
        pg_hba: [host all all all scram-sha-256, host replication replicator all scram-sha-256]
        authentication:
          superuser: {username: postgres, password: "${DB_PASSWORD:?set it in .env}"}
          replication: {username: replicator, password: "${REPLICATION_PASSWORD:?set it in .env}"}

configs:
  haproxy:
    content: |
      global
        maxconn 1000
      resolvers weft
        parse-resolv-conf
      listen primary
        bind :5432
        timeout connect 3s
        timeout client 30m
        timeout server 30m
        option httpchk GET /primary
        default-server check port 8008 inter 1s on-marked-down shutdown-sessions init-addr none
        # Patroni listens only on IPv4 here, and tasks have both kinds of addresses.
        default-server resolvers weft resolve-prefer ipv4
        server db-1 db-1:5432
        server db-2 db-2:5432
        server db-3 db-3:5432
