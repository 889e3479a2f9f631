client: debian
release: [node-red]
