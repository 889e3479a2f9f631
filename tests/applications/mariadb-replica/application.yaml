client: mariadb
release: [primary, replica]
