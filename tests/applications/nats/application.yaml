client: python-clients
release: [nats1, nats2, nats3]
