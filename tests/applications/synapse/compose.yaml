services:
  synapse:
    image: apps.test/synapse:1
    restart: unless-stopped
    environment:
      SYNAPSE_CONFIG_PATH: /etc/homeserver.yaml
    volumes: ["files:/data", "./homeserver.yaml:/etc/homeserver.yaml:ro"]
    depends_on: [db]
    ports: ["8448:8008"]
  db:
    image: apps.test/postgres:1
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD: example
    volumes: ["schemas:/var/lib/postgresql/data"]
volumes:
  files:
  schemas:
