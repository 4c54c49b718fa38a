"""librdkafka, which clients in many languages use, here the one for Python."""

import os
import sys

from confluent_kafka import Consumer, Producer


def write(address, codec, count):
    producer = Producer({
        "bootstrap.servers": address,
        "compression.type": codec,
        "queue.buffering.max.messages": 1_000_000,
    })
    headers = {"client": "librdkafka"}
    for number in range(int(count)):
        producer.produce(codec, f"value {number}", f"key {number % 100}", headers=headers)
        producer.poll(0)
    producer.flush()


def read(address, count, *topics):
    consumer = Consumer({
        "bootstrap.servers": address,
        "group.id": "librdkafka",
        "auto.offset.reset": "earliest",
        "client.rack": os.environ.get("RACK", ""),
    })
    consumer.subscribe(list(topics))
    left = int(count)
    while left > 0:
        for record in consumer.consume(1000, timeout=1):
            if record.error():
                sys.exit(record.error().str())
            client = dict(record.headers())["client"]
            print(record.topic(), *(part.decode() for part in (client, record.key(), record.value())), sep="\t")
            left -= 1
    consumer.close()


{"write": write, "read": read}[sys.argv[1]](*sys.argv[2:])
