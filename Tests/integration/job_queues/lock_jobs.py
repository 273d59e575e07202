"""Counts under python-redis-lock in three threads, for each line of the input. The argument is the server's URL."""

import sys
from concurrent.futures import ThreadPoolExecutor

from redis import Redis
from redis_lock import Lock  # type: ignore[import-untyped]


def main() -> None:
    connection = Redis.from_url(sys.argv[1])

    def count(name: str) -> None:
        # By default, the signal of a release expires after a second. A waiter could miss it in a failover.
        with Lock(connection, name, expire=60, signal_expire=60_000) as lock:
            value = int(connection.get(name) or 0)
            lock.extend(60)
            connection.set(name, value + 1)

    names = ["apples", "pears", "plums"]
    with ThreadPoolExecutor(3) as pool:
        for number, _ in enumerate(sys.stdin, 1):
            list(pool.map(count, sorted(3 * names)))
            assert connection.mget(names) == [b"%d" % (3 * number)] * 3
            print("done", flush=True)


if __name__ == "__main__":
    main()
