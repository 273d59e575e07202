"""The fixtures of Dramatiq's tests of Redis, which its source package lacks."""

import os
from collections.abc import Iterator

import dramatiq
import pytest
from dramatiq.brokers.redis import RedisBroker
from tests.common import worker  # type: ignore[import-not-found]


@pytest.fixture
def redis_broker() -> RedisBroker:
    broker = RedisBroker(url=os.environ["REDIS_URL"])  # type: ignore[no-untyped-call]
    broker.client.flushall()
    dramatiq.set_broker(broker)
    return broker


@pytest.fixture
def redis_worker(redis_broker: RedisBroker) -> Iterator[dramatiq.Worker]:
    with worker(redis_broker) as running:
        yield running
