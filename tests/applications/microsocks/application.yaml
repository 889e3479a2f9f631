client: debian
release: [socks]
