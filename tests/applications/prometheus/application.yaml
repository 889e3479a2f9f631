client: prometheus
release: [app]
difference: tasks.app
