client: mosquitto
release: [mosquitto]
