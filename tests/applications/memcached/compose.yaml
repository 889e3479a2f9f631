services:
  cache1:
    image: apps.test/memcached:1
    restart: unless-stopped
  cache2:
    image: apps.test/memcached:1
    restart: unless-stopped
  twemproxy:
    image: apps.test/memcached:1
    restart: unless-stopped
    command: nutcracker -c /etc/nutcracker.yml -o /dev/stdout
    init: true
    ports: ["11211:11211"]
    volumes: ["./nutcracker.yml:/etc/nutcracker.yml:ro"]
    depends_on: [cache1, cache2]
