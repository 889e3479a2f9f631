FROM debian:12-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends python3-pip python3-psycopg2 postgresql-15 etcd-server haproxy \
    && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/15 \
    && install -d -o postgres -g postgres /data
COPY requirements.txt /
RUN pip3 install --no-cache-dir --target /opt/patroni -r /requirements.txt
ENV PYTHONPATH=/opt/patroni PATH=/opt/patroni/bin:$PATH
USER postgres
