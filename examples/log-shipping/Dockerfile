FROM debian:12-slim
RUN apt-get update && apt-get install -y --no-install-recommends syslog-ng-core && rm -rf /var/lib/apt/lists/*
