client: influxdb
release: [influxdb]
