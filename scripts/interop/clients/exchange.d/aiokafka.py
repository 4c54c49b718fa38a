"""aiokafka."""

import asyncio
import sys

# This folder has a file of the same name.
sys.path.pop(0)
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer


async def write(address, codec, count):
    codec_or_none = None if codec == "none" else codec
    async with AIOKafkaProducer(bootstrap_servers=address, compression_type=codec_or_none) as producer:
        for number in range(int(count)):
            key, value = f"key {number % 100}".encode(), f"value {number}".encode()
            await producer.send(codec, value, key, headers=[("client", b"aiokafka")])


async def read(address, count, *topics):
    left = int(count)
    async with AIOKafkaConsumer(
        *topics, bootstrap_servers=address, group_id="aiokafka", auto_offset_reset="earliest"
    ) as consumer:
        async for record in consumer:
            client = dict(record.headers)["client"]
            print(record.topic, *(part.decode() for part in (client, record.key, record.value)), sep="\t")
            left -= 1
            if left == 0:
                break
            # The client can send heartbeats only while this task waits, which it does not do for records that
            # are in memory already.
            if left % 1000 == 0:
                await asyncio.sleep(0)


asyncio.run({"write": write, "read": read}[sys.argv[1]](*sys.argv[2:]))
