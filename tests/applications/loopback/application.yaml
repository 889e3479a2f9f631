client: postgres
release: [pgbouncer]
shared_network: {owner: pgbouncer, joiner: proxy, volume: data}
