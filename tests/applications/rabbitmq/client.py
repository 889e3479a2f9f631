import sys

import pika

verb, host, key = sys.argv[1:]
with pika.BlockingConnection(pika.URLParameters(f"amqp://app:example@{host}?stack_timeout=5")) as broker:
    channel = broker.channel()
    if verb == "write":
        channel.confirm_delivery()
        channel.queue_declare(key, durable=True)
        channel.queue_bind(key, "notes")
        # Two readers may each hold one.
        for _ in range(2):
            channel.basic_publish("notes", key, key, pika.BasicProperties(delivery_mode=2))
    else:
        # Without an acknowledgement, it returns to the queue.
        assert channel.basic_get(key)[2] == key.encode()
