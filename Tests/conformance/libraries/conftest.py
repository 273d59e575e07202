"""The clients of the tests of LangChain and LangGraph: an ordinary one, and on a cluster also a cluster client."""

import os
from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest
import redis
import redis.asyncio

KINDS = ["single", *(["cluster"] if "REDIS_CLUSTER_URL" in os.environ else [])]


@pytest.fixture(params=KINDS)
def url(request: pytest.FixtureRequest) -> str:
    """Removes all keys and indexes, and returns the address for a kind of client."""
    with redis.Redis.from_url(os.environ["REDIS_URL"]) as server:
        server.flushall()
    return os.environ["REDIS_CLUSTER_URL" if request.param == "cluster" else "REDIS_URL"]


@pytest.fixture
def client(url: str) -> Iterator[Any]:
    kind: Any = redis.Redis if url == os.environ["REDIS_URL"] else redis.RedisCluster
    with kind.from_url(url) as connection:
        yield connection


@pytest.fixture
async def async_client(url: str) -> AsyncIterator[Any]:
    kind: Any = redis.asyncio.Redis if url == os.environ["REDIS_URL"] else redis.asyncio.RedisCluster
    async with kind.from_url(url) as connection:
        yield connection
