client: debian
release: [vpn]
