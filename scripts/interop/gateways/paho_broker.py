"""A plugin for pytest: the tests of Paho use the broker at MQTT_PORT, instead of starting one of their own."""

import os
import sys
from typing import Any
from unittest.mock import MagicMock


def use_running_broker(cls: Any, port: int) -> None:
    cls._test_broker = MagicMock()
    cls._test_broker_port = int(os.environ["MQTT_PORT"])


def pytest_collection_modifyitems(items: list[Any]) -> None:
    for name in ("mqtt", "mqtt.brokers"):
        sys.modules[name] = MagicMock()
    for item in items:
        item.cls._start_broker = classmethod(use_running_broker)
