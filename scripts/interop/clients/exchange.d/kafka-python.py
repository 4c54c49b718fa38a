"""kafka-python."""

import sys

from kafka import KafkaConsumer, KafkaProducer


def write(address, codec, count):
    producer = KafkaProducer(bootstrap_servers=address, compression_type=None if codec == "none" else codec)
    for number in range(int(count)):
        key, value = f"key {number % 100}".encode(), f"value {number}".encode()
        producer.send(codec, value, key, headers=[("client", b"kafka-python")])
    producer.close()


def read(address, count, *topics):
    consumer = KafkaConsumer(
        *topics, bootstrap_servers=address, group_id="kafka-python", auto_offset_reset="earliest")
    for _, record in zip(range(int(count)), consumer):
        client = dict(record.headers)["client"]
        print(record.topic, *(part.decode() for part in (client, record.key, record.value)), sep="\t")
    consumer.close()


{"write": write, "read": read}[sys.argv[1]](*sys.argv[2:])
