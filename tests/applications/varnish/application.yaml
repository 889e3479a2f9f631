client: debian
release: [web, varnish]
