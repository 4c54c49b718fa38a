"""The application of the script `celery`. As a program, it sends the tasks and waits until all are done."""

import os
import sys
import time
from pathlib import Path
from typing import Any

from celery import Celery

TASKS = 1000
DONE = Path(os.environ["DONE"])

app = Celery("tasks", broker=os.environ["BROKER_URL"], backend="rpc://")
app.conf.update(
    task_acks_late=True,
    task_ignore_result=True,
    broker_transport_options={"confirm_publish": True},
    task_publish_retry_policy={"max_retries": None},
)


@app.task(name="finish")
def finish(number: int) -> None:
    (DONE / str(number)).touch()


@app.task(name="relay", ignore_result=False)
def relay(number: int) -> int:
    return number


@app.task(name="stumble", bind=True)
def stumble(task: Any, number: int) -> None:
    if task.request.retries < 2:
        raise task.retry(countdown=0.5)
    finish(number)


def main() -> int:
    for number in range(TASKS):
        kinds = [finish.s(number), relay.s(number) | finish.s(), finish.s(number).set(countdown=3), stumble.s(number)]
        kinds[number % 4].delay()
        time.sleep(0.03)
    until = time.monotonic() + 120
    while (done := len(list(DONE.iterdir()))) < TASKS and time.monotonic() < until:
        time.sleep(1)
    result, workers = relay.delay(7).get(timeout=30), len(app.control.ping(timeout=5))
    print(f"{done} of {TASKS} tasks are done; a result is {result}; {workers} workers answer a ping")
    return int((done, result, workers) != (TASKS, 7, 2))


if __name__ == "__main__":
    sys.exit(main())
