"""The serializers of confluent-kafka for Python. Arguments: see scripts/interop/clients/registry."""

import json
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format, message_factory
from google.protobuf.descriptor_pb2 import FileDescriptorSet

ORDER = {"id": 7, "customer": {"name": "Zoë"}}
SOURCES = Path(__file__).parent
ACTION, URL, FOLDER = sys.argv[1], sys.argv[2], Path(sys.argv[3])
FILES = FileDescriptorSet.FromString((FOLDER / "descriptors").read_bytes())
Order: Any = message_factory.GetMessages(list(FILES.file))["shop.Order"]


def value_of(topic: str) -> SerializationContext:
    return SerializationContext(topic, MessageField.VALUE)


def serialize(kind: str, **conf: bool) -> bytes:
    """Each call has a new client, so that no answer comes from its cache."""
    client = SchemaRegistryClient({"url": URL})
    settings = {name.replace("_", "."): value for name, value in conf.items()}
    context = value_of(f"python-{kind}")
    serializer: Any
    if kind == "protobuf":
        serializer = ProtobufSerializer(Order, client, settings)
        return bytes(serializer(json_format.ParseDict(ORDER, Order()), context))
    if kind == "avro":
        text = (SOURCES / "order.avsc").read_text()
        serializer = AvroSerializer(client, text, conf=settings)
    else:
        text = (SOURCES / "order.json").read_text()
        serializer = JSONSerializer(text, client, conf=settings)
    return bytes(serializer(ORDER, context))


def write() -> None:
    for kind in ("avro", "protobuf", "json"):
        value = serialize(kind)
        assert value == serialize(kind, auto_register_schemas=False), kind
        assert value == serialize(kind, normalize_schemas=True), kind
        latest = serialize(kind, auto_register_schemas=False, use_latest_version=True)
        assert value == latest, kind
        (FOLDER / f"python-{kind}").write_bytes(value)
    incompatible: Any = AvroSerializer(SchemaRegistryClient({"url": URL}), '"long"')
    try:
        incompatible(1, value_of("python-avro"))
    except SchemaRegistryError as error:
        assert (error.http_status_code, error.error_code) == (409, 409), error
    else:
        raise AssertionError("an incompatible schema was registered")


def read() -> None:
    """Also sends the values of all clients through their topics."""
    client = SchemaRegistryClient({"url": URL})
    readers: dict[str, Callable[..., Any]] = {
        "avro": AvroDeserializer(client),
        "protobuf": ProtobufDeserializer(Order, schema_registry_client=client),
        "json": JSONDeserializer(None, schema_registry_client=client),
    }
    brokers = {"bootstrap.servers": os.environ["KAFKA_BROKER"]}
    producer, files = Producer(brokers), sorted(FOLDER.glob("*-*"))
    for file in files:
        producer.produce(file.name, file.read_bytes())
    assert producer.flush(30) == 0
    consumer = Consumer({**brokers, "group.id": "g", "auto.offset.reset": "earliest"})
    consumer.subscribe([file.name for file in files])
    for _ in files:
        record = consumer.poll(30)
        assert record is not None and record.error() is None
        topic = str(record.topic())
        order = readers[topic.split("-")[1]](record.value(), value_of(topic))
        found = order if isinstance(order, dict) else json_format.MessageToDict(order)
        assert found == ORDER, f"{topic}: {json.dumps(found)}"
    consumer.close()


{"write": write, "read": read}[ACTION]()
