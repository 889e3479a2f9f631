client: bind
release: [bind]
