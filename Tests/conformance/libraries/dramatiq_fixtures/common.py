"""Dramatiq's tests import this module, which its source package lacks."""

import contextlib
from collections.abc import Iterator
from typing import Any

import dramatiq


@contextlib.contextmanager
def worker(broker: dramatiq.Broker, **options: Any) -> Iterator[dramatiq.Worker]:
    running = dramatiq.Worker(broker, **options)
    running.start()
    try:
        yield running
    finally:
        running.stop()
