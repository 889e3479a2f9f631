FROM debian:12-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends patroni python3-etcd postgresql-15 etcd-server haproxy \
    && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/15 \
    && install -d -o postgres -g postgres /data
USER postgres
