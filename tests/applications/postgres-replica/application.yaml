client: postgres
release: [primary, replica]
