"""Shortens a wait of rq. A worker that ends can wait a minute for its subscriber thread, also with Redis."""

from typing import Any

import pytest
from redis.client import PubSub


@pytest.fixture(autouse=True)
def short_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    original = PubSub.run_in_thread

    def run_in_thread(subscriber: PubSub, sleep_time: float, **options: Any) -> Any:
        return original(subscriber, min(sleep_time, 0.1), **options)

    monkeypatch.setattr(PubSub, "run_in_thread", run_in_thread)
