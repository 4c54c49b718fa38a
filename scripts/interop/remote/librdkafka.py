"""Kafka's client for the scripts that use remote.sh.

Usage: librdkafka.py COMMAND BROKERS TOPIC [ARGUMENT]
  transact STOP_FILE  commits and aborts transactions until the file exists, and prints the committed values
  ends SECONDS        prints the p99 of a commit in microseconds
  read                prints partition, offset and value of each committed record
  by-time             compares the offsets for times with the records of a topic without transactions
"""

import sys
import time
from collections.abc import Callable, Iterator
from itertools import count
from pathlib import Path

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)

TIMEOUT_SECONDS = 60


def new_producer(brokers: str, name: str) -> Producer:
    producer = Producer({"bootstrap.servers": brokers, "transactional.id": name, "linger.ms": 0, "log_level": 2})
    producer.init_transactions(TIMEOUT_SECONDS)
    return producer


def end_transaction(end: Callable[[float], None]) -> bool:
    """Returns False if the transaction must be aborted."""
    for _ in range(5):
        try:
            end(TIMEOUT_SECONDS)
            return True
        except KafkaException as exception:
            if exception.args[0].txn_requires_abort():
                return False
            if not exception.args[0].retriable():
                raise
    sys.exit("error: a transaction does not end")


def transact(brokers: str, topic: str, stop_file: Path) -> None:
    producer = new_producer(brokers, topic)
    for number in count():
        if stop_file.exists():
            return
        values = [f"{number}-{index}-{'x' * 500}" for index in range(30)]
        producer.begin_transaction()
        for value in values:
            producer.produce(topic, value, key=value[:12])
        # Otherwise an abort would drop the records before they are sent.
        producer.flush(TIMEOUT_SECONDS)
        if number % 4 != 3 and end_transaction(producer.commit_transaction):
            print(*values, sep="\n")
        elif not end_transaction(producer.abort_transaction):
            sys.exit("error: a transaction cannot be aborted")
        time.sleep(0.05)


def ends(brokers: str, topic: str, seconds: float) -> None:
    producer = new_producer(brokers, topic)
    producer.list_topics(topic, TIMEOUT_SECONDS)
    times_ns = []
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        producer.begin_transaction()
        producer.produce(topic, "x" * 100)
        producer.flush(TIMEOUT_SECONDS)
        begin_ns = time.monotonic_ns()
        producer.commit_transaction(TIMEOUT_SECONDS)
        times_ns.append(time.monotonic_ns() - begin_ns)
    print(sorted(times_ns)[len(times_ns) * 99 // 100] // 1000)


def new_consumer(brokers: str) -> Consumer:
    return Consumer(
        {
            "bootstrap.servers": brokers,
            "group.id": "unused",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "error",
            "isolation.level": "read_committed",
            "check.crcs": True,
        }
    )


def records(consumer: Consumer, topic: str) -> Iterator[Message]:
    unfinished = set(consumer.list_topics(topic, TIMEOUT_SECONDS).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, partition, 0) for partition in unfinished])
    while unfinished:
        message = consumer.poll(TIMEOUT_SECONDS)
        if message is None:
            sys.exit(f"error: no records of the partitions {unfinished} of {topic}")
        error = message.error()
        if error is None:
            yield message
        elif error.code() == KafkaError._PARTITION_EOF:
            unfinished.discard(message.partition() or 0)
        else:
            raise KafkaException(error)


def read(brokers: str, topic: str) -> None:
    consumer = new_consumer(brokers)
    for message in records(consumer, topic):
        print(message.partition(), message.offset(), (message.value() or b"").decode())
    consumer.close()


def offset_for_time(consumer: Consumer, wanted: TopicPartition) -> int:
    """librdkafka does not ask again when the leader has changed, or the store has failed."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            return int(consumer.offsets_for_times([wanted], TIMEOUT_SECONDS)[0].offset)
        except KafkaException as exception:
            passing = (KafkaError.NOT_LEADER_FOR_PARTITION, KafkaError.KAFKA_STORAGE_ERROR)
            if exception.args[0].code() not in passing or time.monotonic() > deadline:
                raise
            consumer.list_topics(wanted.topic, TIMEOUT_SECONDS)


def by_time(brokers: str, topic: str) -> None:
    consumer = new_consumer(brokers)
    partitions: dict[int, list[int]] = {}
    for message in records(consumer, topic):
        partitions.setdefault(message.partition() or 0, []).append(message.timestamp()[1])
    for partition, times_ms in partitions.items():
        samples = times_ms[:: len(times_ms) // 10 + 1]
        for wanted_ms in [1, *samples, *(sample + 1 for sample in samples), max(times_ms) + 1]:
            expected = next((offset for offset, time_ms in enumerate(times_ms) if time_ms >= wanted_ms), -1)
            found = offset_for_time(consumer, TopicPartition(topic, partition, wanted_ms))
            if found != expected:
                sys.exit(f"error: {topic}/{partition} at {wanted_ms}: offset {found} instead of {expected}")
    consumer.close()


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["transact", brokers, topic, stop_file]:
            transact(brokers, topic, Path(stop_file))
        case ["ends", brokers, topic, seconds]:
            ends(brokers, topic, float(seconds))
        case ["read", brokers, topic]:
            read(brokers, topic)
        case ["by-time", brokers, topic]:
            by_time(brokers, topic)
        case _:
            sys.exit(__doc__)
