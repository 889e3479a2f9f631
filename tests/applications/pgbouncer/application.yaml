client: postgres
release: [pgbouncer]
