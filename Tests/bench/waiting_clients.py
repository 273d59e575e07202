"""Makes redis-py wait for a replica after each request, because no job queue sends WAIT itself."""

import contextlib
import inspect
from collections.abc import Iterator
from typing import Any
from unittest import mock

import redis.asyncio.client
import redis.client

#: Redis answers it at once if the connection has written nothing since the last one.
WAIT = ("WAIT", 1, 0)


def followed_by_wait(method: Any) -> Any:
    def call(client: object, connection: Any, *arguments: object, **options: object) -> Any:
        reply = method(client, connection, *arguments, **options)
        connection.send_command(*WAIT)
        assert connection.read_response() >= 1
        return reply

    async def call_asynchronously(client: object, connection: Any, *arguments: object, **options: object) -> Any:
        reply = await method(client, connection, *arguments, **options)
        await connection.send_command(*WAIT)
        assert await connection.read_response() >= 1
        return reply

    return call_asynchronously if inspect.iscoroutinefunction(method) else call


@contextlib.contextmanager
def waiting_for_replica() -> Iterator[None]:
    """WAIT needs the connection of the request, which only these private methods know."""
    with contextlib.ExitStack() as patches:
        for module in redis.client, redis.asyncio.client:
            methods = [(module.Redis, "_send_command_parse_response")]
            methods += [(module.Pipeline, "_execute_transaction"), (module.Pipeline, "_execute_pipeline")]
            for owner, name in methods:
                patches.enter_context(mock.patch.object(owner, name, followed_by_wait(getattr(owner, name))))
        yield
