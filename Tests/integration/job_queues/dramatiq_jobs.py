"""Runs a round of Dramatiq's jobs for each line of the input. The argument is the URL of the server.

Dramatiq's script declares only a prefix, and derives all its keys from it.
"""

import sys
import time
from typing import Any

import dramatiq
from dramatiq.brokers.redis import RedisBroker


def main() -> None:
    broker: Any = RedisBroker(url=sys.argv[1])  # type: ignore[no-untyped-call]
    runs: list[str] = []

    @dramatiq.actor(broker=broker, max_retries=1, min_backoff=10)
    def note(name: str, must_fail: bool = False) -> None:
        runs.append(name)
        if must_fail:
            raise RuntimeError("this run fails on purpose")

    dramatiq.Worker(broker).start()
    for number, _ in enumerate(sys.stdin):
        delayed, failing = f"{number}:delayed", f"{number}:failing"
        expected = [delayed, failing, failing]
        note.send_with_options(args=(delayed,), delay=20)
        note.send(failing, must_fail=True)
        # An idle worker sleeps for up to a second. Further jobs ensure that a failover or a move meets running scripts.
        while delayed not in runs or runs.count(failing) < 2:
            expected.append(f"{number}:{len(expected)}")
            note.send(expected[-1])
            time.sleep(0.005)
        broker.join(note.queue_name, interval=10, timeout=30_000)
        assert sorted(runs) == sorted(expected), runs
        runs.clear()
        assert broker.client.zcard("dramatiq:default.XQ") == number + 1
        print("done", flush=True)


if __name__ == "__main__":
    main()
