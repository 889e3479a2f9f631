client: python-clients
release: [rabbitmq]
