client: debian
release: [ftp]
