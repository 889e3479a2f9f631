client: debian
release: [api, worker]
