"""kafka-python."""

import logging
import sys
import time

from kafka import KafkaConsumer, KafkaProducer
from kafka.net.sasl.oauth import AbstractTokenProvider

address, name, way, secret, records = sys.argv[1:]


class Token(AbstractTokenProvider):
    def token(self):
        return secret


logging.basicConfig()
settings = {"bootstrap_servers": address, "security_protocol": "SASL_SSL", "ssl_cafile": "ca.pem"}
if way == "certificate":
    settings |= {"security_protocol": "SSL", "ssl_certfile": secret, "ssl_keyfile": secret}
elif way == "OAUTHBEARER":
    settings |= {"sasl_mechanism": way, "sasl_oauth_token_provider": Token()}
else:
    settings |= {"sasl_mechanism": way, "sasl_plain_username": name, "sasl_plain_password": secret}

producer = KafkaProducer(**settings)
consumer = KafkaConsumer(name, group_id=name, auto_offset_reset="earliest", **settings)
for number in range(int(records)):
    producer.send(name, str(number).encode()).get()
    assert int(next(consumer).value) == number
    time.sleep(1)
producer.close()
consumer.close()
