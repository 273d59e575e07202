"""saq's tests import this module, which its source package lacks."""

import os
from typing import Any

import saq  # type: ignore[import-not-found]

#: The tests of PostgreSQL do not run.
create_postgres_queue = setup_postgres = teardown_postgres = None


async def create_redis_queue(**options: object) -> Any:
    return saq.Queue.from_url(os.environ["REDIS_URL"], **options)


async def cleanup_queue(queue: Any) -> None:
    await queue.redis.flushall()
    await queue.disconnect()
