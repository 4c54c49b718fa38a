"""Asks programs that answer each line of JSON with a line of JSON."""

import json
import os
import subprocess
import sys
from typing import Any

Json = Any


def ask(command: list[str], questions: list[Json]) -> list[Json]:
    lines = "".join(json.dumps(question) + "\n" for question in questions)
    output = subprocess.run(command, input=lines.encode(), stdout=subprocess.PIPE, check=True).stdout
    return [json.loads(line) for line in output.splitlines()]


def ask_ringlog(kind: str, questions: list[Json]) -> list[Json]:
    """The fields of a question are in schemas/examples/answers.rs."""
    return ask([os.environ["ANSWERS"]], [{"kind": kind, **question} for question in questions])


def report(summary: str, differences: list[str]) -> None:
    for difference in sorted(differences, key=len)[:5]:
        print(difference, end="\n\n")
    print(f"{summary}; {len(differences)} differences")
    sys.exit(1 if differences else 0)
