client: memcached
release: [twemproxy]
