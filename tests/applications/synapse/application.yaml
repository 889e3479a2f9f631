client: debian
release: [synapse]
