client: debian
release: [wordpress]
