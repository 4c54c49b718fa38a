"""A TCP proxy on loopback that delays, cuts and hangs the connections to an object store.

Usage: proxy.py PORT STORE_PORT MODE_FILE [PEM_FILE]

With a key and a certificate in PEM_FILE, its clients use TLS.
MODE_FILE has one of these words, and may be replaced at any time:
  pass   forwards everything
  slow   delays each request by 30 ms
  flaky  delays each request by up to 200 ms, and cuts a connection in about one of ten requests or answers
  hang   forwards nothing, and keeps the connections open
  down   cuts all connections
"""

import asyncio
import random
import ssl
import sys
from dataclasses import dataclass
from pathlib import Path

CHUNK_BYTES = 1 << 20
POLL_SECONDS = 0.05


@dataclass
class Connection:
    """In HTTP/1.1, a request or an answer begins when the direction changes."""

    is_in_request: bool = False


class Proxy:
    def __init__(self, store_port: int, mode_file: Path) -> None:
        self.store_port = store_port
        self.mode_file = mode_file
        self.mode = "pass"

    async def run(self, port: int, tls: ssl.SSLContext | None) -> None:
        async with await asyncio.start_server(self.serve, "127.0.0.1", port, limit=CHUNK_BYTES, ssl=tls):
            while True:
                self.mode = self.mode_file.read_text().strip()
                await asyncio.sleep(POLL_SECONDS)

    async def serve(self, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        try:
            from_store, to_store = await asyncio.open_connection("127.0.0.1", self.store_port, limit=CHUNK_BYTES)
        except OSError:
            to_client.transport.abort()
            return
        connection = Connection()
        await asyncio.gather(
            self.forward(from_client, to_store, connection, is_request=True),
            self.forward(from_store, to_client, connection, is_request=False),
        )

    async def forward(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, connection: Connection, is_request: bool
    ) -> None:
        """Closes the writer at the end, which also ends the other direction."""
        try:
            while chunk := await reader.read(CHUNK_BYTES):
                is_first = connection.is_in_request != is_request
                connection.is_in_request = is_request
                while self.mode == "hang":
                    await asyncio.sleep(POLL_SECONDS)
                if is_first and is_request and self.mode in ("slow", "flaky"):
                    await asyncio.sleep(0.03 if self.mode == "slow" else random.uniform(0, 0.2))
                if self.mode == "down":
                    break
                if self.mode == "flaky" and is_first and random.random() < 0.05:
                    writer.write(chunk[: random.randrange(len(chunk))])
                    break
                writer.write(chunk)
                await writer.drain()
        except OSError:
            pass
        writer.close()


def tls_of(pem_file: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem_file)
    return context


if __name__ == "__main__":
    tls = tls_of(sys.argv[4]) if len(sys.argv) > 4 else None
    asyncio.run(Proxy(int(sys.argv[2]), Path(sys.argv[3])).run(int(sys.argv[1]), tls))
