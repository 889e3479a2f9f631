client: redis
release: [primary, replica]
