client: debian
release: [web]
cure: put them all on one node
