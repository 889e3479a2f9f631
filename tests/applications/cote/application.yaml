client: debian
release: [api, greeter]
