client: sftp
release: [sftp]
