client: registry
release: [registry]
