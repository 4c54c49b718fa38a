"""Sessions of STOMP. Each yields what the broker has answered."""

import socket
from collections.abc import Iterator

Answers = Iterator[object]
# Each broker chooses these by itself.
OWN = ("ack", "message-id", "message", "server", "session", "version", "content-length", "content-type")


class Client:
    def __init__(self, port: int, version: str = "1.2") -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.ids: list[str] = []
        self.first = self.ask(f"CONNECT\naccept-version:{version}\nlogin:guest\npasscode:guest\nheart-beat:0,0")

    def ask(self, *frames: str) -> list[object]:
        """Sends frames, and returns what arrives until the broker is quiet."""
        self.socket.sendall("".join(f + ("" if "\n\n" in f else "\n\n") + "\0" for f in frames).encode())
        self.socket.settimeout(0.7)
        received = b""
        try:
            while more := self.socket.recv(65536):
                received += more
        except (TimeoutError, ConnectionResetError):
            pass
        return [self.read(frame.lstrip("\n")) for frame in received.decode().split("\0")[:-1]]

    def read(self, frame: str) -> object:
        head, body = frame.split("\n\n", 1)
        command, *lines = head.split("\n")
        headers = dict(line.split(":", 1) for line in lines)
        self.ids.append(headers.get("ack", headers.get("message-id", "")))
        return command if command == "ERROR" else (command, sorted(h for h in headers.items() if h[0] not in OWN), body)


def session_queue(port: int) -> Answers:
    client = Client(port)
    yield client.first
    yield client.ask("SEND\ndestination:/queue/s1\nreceipt:1\nown:a\\cb\nown:second\npersistent:true\n\none")
    yield client.ask(*(f"SEND\ndestination:/queue/s1\ncorrelation-id:7\n\n{body}" for body in ("two", "three")))
    yield client.ask("SUBSCRIBE\nid:a\ndestination:/queue/s1\nack:client\nprefetch-count:2\nreceipt:2")
    yield client.ask(f"ACK\nid:{client.ids[-1]}")
    yield client.ask(f"NACK\nid:{client.ids[-1]}")
    yield client.ask("DISCONNECT\nreceipt:3")
    yield Client(port, "1.0").ask("SUBSCRIBE\nid:b\ndestination:/amq/queue/s1")


def session_topics_and_exchanges(port: int) -> Answers:
    client = Client(port, "1.1")
    client.ask("SEND\ndestination:/topic/news\n\nearly")
    client.ask("SUBSCRIBE\nid:t\ndestination:/topic/news", "SUBSCRIBE\nid:x\ndestination:/exchange/amq.direct/k")
    yield client.ask("SEND\ndestination:/topic/news\n\nlate")
    yield client.ask("SEND\ndestination:/exchange/amq.direct/k\n\nrouted")
    yield client.ask("BEGIN\ntransaction:1", "SEND\ndestination:/topic/news\ntransaction:1\n\nno", "ABORT\ntransaction:1")
    yield client.ask("BEGIN\ntransaction:1", "SEND\ndestination:/topic/news\ntransaction:1\n\nyes")
    yield client.ask("COMMIT\ntransaction:1")
    yield client.ask("UNSUBSCRIBE\nid:t\nreceipt:1", "SEND\ndestination:/topic/news\n\ngone")


def session_refusals(port: int) -> Answers:
    yield Client(port, "2.0").first
    for frame in (
        "SEND",
        "SEND\ndestination:/place/a",
        "SEND\ndestination:/exchange/none/a",
        "SUBSCRIBE\nid:1\ndestination:/amq/queue/none",
        "UNSUBSCRIBE\nid:9",
        "ACK\nid:9",
        "COMMIT\ntransaction:9",
        "SHOUT",
    ):
        yield Client(port).ask(frame)[:1]
