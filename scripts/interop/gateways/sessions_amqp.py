"""Sessions of AMQP. Each yields what the broker has answered."""

import datetime
import decimal
import time
from collections.abc import Callable, Iterator
from typing import Any

import pika

Answers = Iterator[object]


def connect(port: int) -> Any:
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port)).channel()


def confirmed(port: int, *queues: str, **arguments: object) -> Any:
    channel = connect(port)
    channel.confirm_delivery()
    for queue in queues:
        channel.queue_declare(queue, durable=True, arguments={k.replace("_", "-"): v for k, v in arguments.items()})
    return channel


def refusal(port: int, ask: Callable[[Any], object]) -> object:
    channel = connect(port)
    try:
        ask(channel)
        channel.basic_qos()
    except (pika.exceptions.ChannelClosedByBroker, pika.exceptions.ConnectionClosedByBroker) as error:
        return type(error).__name__, error.reply_code, error.reply_text.split(" ")[0]
    return "accepted"


def drain(channel: Any, queue: str) -> list[bytes]:
    return list(iter(lambda: channel.basic_get(queue, auto_ack=True)[2], None))


def send(channel: Any, queue: str, *bodies: str, **properties: Any) -> None:
    for body in bodies:
        channel.basic_publish("", queue, body.encode(), pika.BasicProperties(**properties))


def counts(channel: Any, queue: str) -> tuple[int, int]:
    time.sleep(0.3)
    reply = channel.queue_declare(queue, passive=True).method
    return reply.message_count, reply.consumer_count


def listen(channel: Any, queue: str, **options: object) -> Callable[[], list[tuple[bytes, int, bool]]]:
    got: list[tuple[bytes, int, bool]] = []
    channel.basic_consume(queue, lambda _, m, __, body: got.append((body, m.delivery_tag, m.redelivered)), **options)

    def take() -> list[tuple[bytes, int, bool]]:
        channel.connection.sleep(0.4)
        return [got.pop(0) for _ in list(got)]

    return take


def session_refusals(port: int) -> Answers:
    channel = confirmed(port, "r")
    channel.exchange_declare("rx", "direct")
    channel.exchange_declare("rx.inner", "fanout", internal=True)
    channel.queue_bind("r", "rx")
    channel.queue_declare("r.own", exclusive=True)
    send(channel, "r", "a")
    asks: list[Callable[[Any], object]] = [
        lambda c: c.queue_declare("none", passive=True),
        lambda c: c.queue_declare("amq.mine", durable=True),
        lambda c: c.queue_declare("r", durable=True, auto_delete=True),
        lambda c: c.queue_declare("r", durable=True, arguments={"x-message-ttl": 5}),
        lambda c: c.queue_declare("r2", durable=True, arguments={"x-message-ttl": "5"}),
        lambda c: c.queue_declare("r2", durable=True, arguments={"x-expires": 0}),
        lambda c: c.queue_declare("r2", durable=True, arguments={"x-overflow": "burst"}),
        lambda c: c.queue_declare("r2", durable=True, arguments={"x-dead-letter-routing-key": "k"}),
        lambda c: c.queue_declare("r3", durable=True, arguments={"own": 1}),
        lambda c: c.queue_declare("r.own", exclusive=True),
        lambda c: c.queue_declare("r.own", passive=True),
        lambda c: c.basic_get("r.own"),
        lambda c: c.queue_delete("r.own"),
        lambda c: c.queue_delete("none"),
        lambda c: c.queue_delete("r", if_empty=True),
        lambda c: c.queue_purge("none"),
        lambda c: c.queue_bind("r", ""),
        lambda c: c.queue_bind("r", "none"),
        lambda c: c.queue_bind("none", "rx"),
        lambda c: c.queue_bind("r", "amq.headers", arguments={"x-match": "some"}),
        lambda c: c.queue_unbind("r", "rx", "unbound"),
        lambda c: c.queue_unbind("none", "rx"),
        lambda c: c.exchange_declare("rx", "topic"),
        lambda c: c.exchange_declare("rx2", "round"),
        lambda c: c.exchange_declare("amq.mine"),
        lambda c: c.exchange_declare("amq.topic", "topic", durable=True),
        lambda c: c.exchange_declare(""),
        lambda c: c.exchange_declare("none", passive=True),
        lambda c: c.exchange_delete("amq.direct"),
        lambda c: c.exchange_delete("none"),
        lambda c: c.exchange_delete("rx", if_unused=True),
        lambda c: c.basic_publish("none", "", b""),
        lambda c: c.basic_publish("rx.inner", "", b""),
        lambda c: send(c, "r", "", expiration="soon"),
        lambda c: send(c, "r", "", reply_to="amq.rabbitmq.reply-to"),
        lambda c: send(c, "r", "", headers={"CC": "one"}),
        lambda c: c.basic_ack(7),
        lambda c: c.basic_nack(7, multiple=True),
        lambda c: c.basic_ack(0, multiple=True),
        lambda c: c.basic_consume("none", print),
        lambda c: c.basic_consume("amq.rabbitmq.reply-to", print),
        lambda c: c.basic_qos(prefetch_size=1),
        lambda c: c.basic_recover(requeue=False),
        lambda c: c.tx_commit(),
        lambda c: c.tx_select(),
        lambda c: c.queue_declare("r4", durable=True, arguments={"x-max-length-bytes": 9}),
    ]
    yield from (refusal(port, ask) for ask in asks)


def session_routing(port: int) -> Answers:
    patterns = ["#", "*", "a.*", "a.#", "#.c", "a.#.c", "*.*.*", "", "a..c"]
    channel = confirmed(port, *(f"t{n}" for n in range(len(patterns))), "h.all", "h.any", "rest", "cc")
    for number, pattern in enumerate(patterns):
        channel.queue_bind(f"t{number}", "amq.topic", pattern)
    for key in ["", "a", "a.b", "a.c", "a.b.c", "a..c", "."]:
        channel.basic_publish("amq.topic", key, key.encode())
    yield from (drain(channel, f"t{n}") for n in range(len(patterns)))
    channel.exchange_declare("spare", "fanout")
    channel.exchange_declare("byheader", "headers", arguments={"alternate-exchange": "spare"})
    channel.queue_bind("rest", "spare")
    for how in ("all", "any"):
        channel.queue_bind(f"h.{how}", "byheader", arguments={"x-match": how, "a": 1, "b": "x"})
    for number, headers in enumerate([{"a": 1}, {"a": 1, "b": "x"}, {"b": "y"}, None]):
        channel.basic_publish("byheader", "", str(number).encode(), pika.BasicProperties(headers=headers))
    yield [drain(channel, queue) for queue in ("h.all", "h.any", "rest")]
    send(channel, "rest", "copy", headers={"CC": ["cc"], "BCC": ["h.all"]})
    yield [channel.basic_get(queue, auto_ack=True)[1].headers for queue in ("rest", "cc", "h.all")]
    try:
        channel.basic_publish("amq.direct", "nowhere", b"back", mandatory=True)
    except pika.exceptions.UnroutableError as error:
        yield error.messages[0].method, error.messages[0].body


def session_properties(port: int) -> Answers:
    channel = confirmed(port, "ü @/p")
    when = datetime.datetime(2030, 1, 2, tzinfo=datetime.UTC)
    headers: dict[str, object] = {"s": "ü", "b": b"\xff", "n": None, "i": -(2**40), "d": decimal.Decimal("1.5"), "t": when}
    headers["l"] = [{}]
    texts = dict.fromkeys(["content_type", "content_encoding", "reply_to", "message_id", "type", "app_id"], "x")
    send(channel, "ü @/p", "a" * 300_000, headers=headers, priority=3, timestamp=9, expiration="60000", **texts)
    send(channel, "ü @/p", "", correlation_id=b"\xff", delivery_mode=2, user_id="guest", headers={})
    for _ in range(2):
        method, properties, body = channel.basic_get("ü @/p")
        yield method, len(body), sorted(properties.headers.items()), {**vars(properties), "headers": None}


def session_settling(port: int) -> Answers:
    channel = confirmed(port, "s")
    send(channel, "s", *"abcdef")
    channel.basic_qos(prefetch_count=3)
    take = listen(channel, "s", consumer_tag="c")
    yield take(), counts(channel, "s")
    channel.basic_ack(2, multiple=True)
    yield take()
    channel.basic_cancel("c")
    yield counts(channel, "s")
    channel.basic_nack(4, requeue=True)
    channel.basic_reject(3, requeue=False)
    yield counts(channel, "s"), channel.basic_get("s")[0]
    yield channel.queue_purge("s").method
    channel.close()
    other = connect(port)
    yield counts(other, "s"), listen(other, "s", auto_ack=True)()
    yield refusal(port, lambda c: c.basic_consume("s", print, exclusive=True))
    yield refusal(port, lambda c: c.queue_delete("s", if_unused=True))
    cancelled: list[str] = []
    other.add_on_cancel_callback(lambda frame: cancelled.append(frame.method.NAME))
    connect(port).queue_delete("s")
    other.connection.sleep(2)
    yield cancelled


def session_lifetimes(port: int) -> Answers:
    channel = confirmed(port, "expires", x_expires=400)
    channel.exchange_declare("auto", "fanout", auto_delete=True)
    channel.queue_declare("auto", durable=True, auto_delete=True)
    channel.queue_bind("auto", "auto")
    channel.basic_get("auto")
    yield counts(channel, "auto")
    channel.basic_cancel(channel.basic_consume("auto", print))
    own = channel.queue_declare("", exclusive=True).method.queue
    channel.connection.close()
    time.sleep(2.5)
    for queue in ("expires", "auto", own):
        yield refusal(port, lambda c, queue=queue: c.queue_declare(queue, passive=True))  # type: ignore[misc]
    yield refusal(port, lambda c: c.exchange_declare("auto", passive=True))


def session_dead_letters(port: int) -> Answers:
    channel = confirmed(port, "dead")
    to_dead = {"x_dead_letter_exchange": "", "x_dead_letter_routing_key": "dead"}
    confirmed(port, "d.ttl", x_message_ttl=100, **to_dead)
    confirmed(port, "d.length", x_max_length=1, **to_dead)
    confirmed(port, "d.plain", **to_dead)
    confirmed(port, "d.circle", x_message_ttl=50, x_dead_letter_exchange="")
    send(channel, "d.plain", "rejected")
    channel.basic_reject(channel.basic_get("d.plain")[0].delivery_tag, requeue=False)
    send(channel, "d.ttl", "expired")
    send(channel, "d.plain", "own ttl", expiration="100")
    send(channel, "d.length", "oldest", "newest")
    send(channel, "d.circle", "again")
    time.sleep(1.5)
    for method, properties, body in sorted((channel.basic_get("dead") for _ in range(4)), key=lambda got: got[2]):
        deaths = [sorted({**death, "time": 0}.items()) for death in properties.headers.pop("x-death")]
        yield body, method.routing_key, properties.expiration, deaths, sorted(properties.headers.items())
    yield drain(channel, "d.length"), drain(channel, "d.circle")


def session_limits_and_order(port: int) -> Answers:
    channel = confirmed(port, "full", x_max_length=2, x_overflow="reject-publish")
    try:
        send(channel, "full", *"abc")
    except pika.exceptions.NackError:
        yield "nack", drain(channel, "full")
    channel = confirmed(port, "urgent", x_max_priority=5)
    for _ in range(2):
        for priority in (1, None, 9, 3, 5):
            send(channel, "urgent", str(priority), priority=priority)
        yield drain(channel, "urgent") if _ == 0 else listen(channel, "urgent")()
    first, second = confirmed(port, "single", x_single_active_consumer=True), connect(port)
    takes = listen(first, "single", auto_ack=True, consumer_tag="c"), listen(second, "single", auto_ack=True)
    send(first, "single", *"ab")
    yield [take() for take in takes]
    first.basic_cancel("c")
    send(first, "single", "c")
    yield [take() for take in takes]


def session_direct_replies(port: int) -> Answers:
    client, server = confirmed(port, "rpc"), connect(port)
    take = listen(client, "amq.rabbitmq.reply-to", auto_ack=True)
    send(client, "rpc", "question", reply_to="amq.rabbitmq.reply-to")
    send(server, server.basic_get("rpc", auto_ack=True)[1].reply_to, "answer")
    yield take()
