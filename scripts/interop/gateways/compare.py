"""Runs each session against Ringlog and against its judge, and prints where their answers differ."""

import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import sessions_amqp
import sessions_mqtt
import sessions_stomp

Session = Callable[[int], Iterator[object]]


def answers(session: Session, port: int) -> list[str]:
    found: list[str] = []
    try:
        found.extend(repr(answer) for answer in session(port))
    except Exception as error:  # noqa: BLE001 (an error is an answer too)
        found.append(f"failed: {error!r}")
    return found


def main() -> int:
    lines = Path(sys.argv[1]).read_text().splitlines()
    known = {line.split()[0] for line in lines if line and not line.startswith("#")}
    compared = wrong = 0
    for module, ports in zip((sessions_amqp, sessions_stomp, sessions_mqtt), sys.argv[2:], strict=True):
        for name, session in list(vars(module).items()):
            if not name.startswith("session_"):
                continue
            name = f"{module.__name__.removeprefix('sessions_')}.{name.removeprefix('session_')}"
            with ThreadPoolExecutor() as threads:
                ours, theirs = threads.map(answers, [session] * 2, map(int, ports.split(",")))
            compared += len(theirs)
            for step in range(max(len(ours), len(theirs))):
                own, other = ((found[step:] or ["nothing"])[0] for found in (ours, theirs))
                if (own != other or other.startswith("failed")) != (f"{name}:{step}" in known):
                    wrong += 1
                    print(f"{name}:{step}\n  Ringlog: {own}\n  judge:   {other}")
    print(f"{compared} answers, {len(known)} known differences, {wrong} others")
    return int(wrong > 0)


if __name__ == "__main__":
    sys.exit(main())
