client: python-clients
release: [mongo1, mongo2, mongo3]
