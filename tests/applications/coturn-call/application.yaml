client: coturn
release: [coturn]
cure: "replace its ports with network_mode: host"
