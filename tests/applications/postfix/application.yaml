client: debian
release: [postfix]
