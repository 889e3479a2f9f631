client: coturn
release: [coturn]
