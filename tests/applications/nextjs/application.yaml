client: debian
release: [web]
