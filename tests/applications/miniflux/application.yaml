client: debian
release: [miniflux]
