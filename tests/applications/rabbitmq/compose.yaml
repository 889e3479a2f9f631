services:
  rabbitmq:
    image: apps.test/rabbitmq:1
    restart: unless-stopped
    hostname: rabbitmq
    environment:
      RABBITMQ_DEFAULT_USER: app
      RABBITMQ_DEFAULT_PASS: example
    ports: ["5672:5672"]
    volumes: ["data:/var/lib/rabbitmq"]
    healthcheck:
      test: rabbitmq-diagnostics -q ping
      interval: 30s
      timeout: 30s
      retries: 5
  declare:
    image: apps.test/python-clients:1
    command:
      - python
      - -c
      - |
        import pika
        broker = pika.BlockingConnection(pika.URLParameters("amqp://app:example@rabbitmq"))
        broker.channel().exchange_declare("notes", durable=True)
    restart: "no"
    depends_on:
      rabbitmq: {condition: service_healthy}
volumes:
  data:
