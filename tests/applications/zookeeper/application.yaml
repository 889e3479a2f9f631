client: python-clients
release: [zoo1, zoo2, zoo3]
