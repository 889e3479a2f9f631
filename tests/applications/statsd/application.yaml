client: debian
release: [app]
