client: debian
release: [jupyter]
