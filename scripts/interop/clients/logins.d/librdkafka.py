"""librdkafka. Each error ends the program."""

import sys
import time

from confluent_kafka import Consumer, Producer

address, name, way, secret, records = sys.argv[1:]
settings = {"bootstrap.servers": address, "security.protocol": "SASL_SSL", "ssl.ca.location": "ca.pem"}
settings["error_cb"] = sys.exit
if way == "certificate":
    settings |= {"security.protocol": "SSL", "ssl.certificate.location": secret, "ssl.key.location": secret}
elif way == "OAUTHBEARER":
    settings |= {"sasl.mechanism": way, "oauth_cb": lambda _: (secret, time.time() + 600)}
else:
    settings |= {"sasl.mechanism": way, "sasl.username": name, "sasl.password": secret}

producer = Producer(settings)
consumer = Consumer(settings | {"group.id": name, "auto.offset.reset": "earliest"})
consumer.subscribe([name])
for number in range(int(records)):
    producer.produce(name, str(number))
    while producer.flush(1):
        pass
    assert int(consumer.poll().value()) == number
    time.sleep(1)
consumer.close()
