"""Sessions of MQTT, as bytes. Each yields what the broker has answered."""

import socket
import time
from collections.abc import Iterator

Answers = Iterator[object]


def text(value: str) -> bytes:
    return len(value.encode()).to_bytes(2, "big") + value.encode()


def packet(first: int, *fields: bytes) -> bytes:
    return bytes([first, sum(map(len, fields))]) + b"".join(fields)


class Client:
    def __init__(self, port: int, name: str, version: int = 5, flags: int = 2, rest: bytes = b"", **more: bytes) -> None:
        self.socket, self.version = socket.create_connection(("127.0.0.1", port)), version
        self.ids: list[bytes] = []
        head = text("MQTT") + bytes([version, flags]) + more.get("keep_alive", b"\0\0")
        self.first = self.ask(packet(0x10, head, self.properties(more.get("own", b"")), text(name), rest))

    def properties(self, encoded: bytes = b"") -> bytes:
        return bytes([len(encoded)]) + encoded if self.version == 5 else b""

    def ask(self, *packets: bytes, quiet: float = 0.4) -> list[object]:
        """Sends packets, and returns what arrives until the broker is quiet."""
        self.socket.sendall(b"".join(packets))
        self.socket.settimeout(quiet)
        received, found = b"", list[object]()
        try:
            while more := self.socket.recv(65536):
                received += more
            ending = ["closed"]
        except ConnectionResetError:
            ending = ["closed"]
        except TimeoutError:
            ending = []
        while received:
            start = 3 if received[1] > 127 else 2
            end = start + (received[1] & 127) + (received[2] << 7 if start == 3 else 0)
            found.append(self.read(received[0], received[start:end]))
            received = received[end:]
        return found + list[object](ending)

    def read(self, first: int, body: bytes) -> object:
        """Without what each broker chooses by itself: packet ids, limits and reasons for people."""
        if first >> 4 == 3:
            at = 2 + body[1]
            self.ids.append(body[at : at + (2 if first & 6 else 0)])
            return "publish", first & 15, body[2:at], body[at + len(self.ids[-1]) :]
        # Mosquitto also says that a message has no subscribers.
        kept = {2: body[:2], 4: body[2:3].strip(b"\0\x10"), 5: body[2:3].strip(b"\0\x10"), 6: b"", 14: body[:1]}
        return first >> 4, kept.get(first >> 4, body[2:])

    def publish(self, topic: str, payload: str, flags: int = 2, own: bytes = b"") -> list[object]:
        number = b"\0\x01" if flags & 6 else b""
        return self.ask(packet(0x30 | flags, text(topic), number, self.properties(own), payload.encode()))

    def subscribe(self, pattern: str, options: int = 1, own: bytes = b"") -> list[object]:
        return self.ask(packet(0x82, b"\0\x02", self.properties(own), text(pattern), bytes([options])))


def session_retained(port: int) -> Answers:
    writer, reader = Client(port, "r1"), Client(port, "r2")
    yield writer.first, writer.publish("r/a", "old", 3), writer.publish("r/a", "new", 3)
    yield reader.subscribe("r/+")
    yield reader.subscribe("r/+", 0x11)
    yield reader.subscribe("r/+", 0x08)
    yield writer.publish("r/a", "", 1), reader.ask()
    yield reader.subscribe("r/+")


def session_options(port: int) -> Answers:
    client, old = Client(port, "o1"), Client(port, "o2", version=4)
    yield client.subscribe("o/own", 0x04), client.publish("o/own", "a")
    yield old.subscribe("+/x", 0), client.publish("$o/x", "a"), client.publish("o/x", "b"), old.ask()
    yield client.subscribe("o/id", 0, b"\x0b\x07"), old.publish("o/id", "c", 0), client.ask()
    yield client.publish("o/x", "d", 0, b"\x23\0\x01"), client.publish("", "e", 0, b"\x23\0\x01"), old.ask()
    yield client.ask(packet(0xA2, b"\0\x03\0", text("o/id"), text("o/none")), packet(0xC0))


def session_returning(port: int) -> Answers:
    writer, reader = Client(port, "p1"), Client(port, "p2", version=4, flags=0)
    yield reader.first, reader.subscribe("p", 2)
    yield writer.publish("p", "open"), reader.ask()
    reader.socket.close()
    yield writer.publish("p", "dropped", 0), writer.publish("p", "once", 4), writer.publish("p", "once", 12)
    yield writer.ask(packet(0x62, b"\0\x01"))
    reader = Client(port, "p2", version=4, flags=0)
    yield reader.first
    yield reader.ask(packet(0x40, reader.ids[0]), packet(0x50, reader.ids[1]))
    again = Client(port, "p2", version=4, flags=0)
    yield again.first, reader.ask()
    yield Client(port, "p2", version=4).first, Client(port, "p2", version=4, flags=0).first


def session_wills(port: int) -> Answers:
    reader = Client(port, "w0")
    reader.subscribe("w", 0)
    will = text("w") + text("gone")
    Client(port, "w1", flags=6, rest=b"\0" + will).ask(packet(0xE0))
    yield reader.ask()
    Client(port, "w1", flags=6, rest=b"\0" + will).ask(packet(0xE0, b"\x04"))
    yield reader.ask()
    silent = Client(port, "w1", version=4, flags=6, rest=will, keep_alive=b"\0\x01")
    yield silent.ask(quiet=8), reader.ask()
    for returns in (True, False):
        Client(port, "w2", flags=4, rest=b"\x05\x18\0\0\0\x02" + will, own=b"\x11\0\0\0\x09").socket.close()
        yield reader.ask(), Client(port, "w2", flags=0).first if returns else None
        time.sleep(4)
        yield reader.ask()


def session_sharing(port: int) -> Answers:
    writer, members = Client(port, "s0"), [Client(port, f"s{number}") for number in (1, 2)]
    yield [member.subscribe("$share/g/s/#", 0) for member in members]
    for topic in ("s/a", "other", "s/a"):
        writer.publish(topic, "x")
    yield [member.ask() for member in members]


def session_refusals(port: int) -> Answers:
    yield Client(port, "", version=4, flags=0).first
    yield Client(port, "x", version=4, flags=3).first
    yield Client(port, "x", own=b"\x15" + text("SCRAM")).first
    yield Client(port, "x", version=4).publish("a/+", "")
    yield Client(port, "x").publish("a/#", "")
    yield Client(port, "x").publish("a", "", 0, b"\x23\0\0")
    yield Client(port, "x").publish("a", "", 6)
    yield Client(port, "x").subscribe("a/#/b")
    yield Client(port, "x").subscribe("$share/g/a", 4)
    yield Client(port, "x").ask(packet(0xE0, b"\0\x05\x11\0\0\0\x09"))
    yield Client(port, "x").ask(packet(0x62, b"\0\x09"))
