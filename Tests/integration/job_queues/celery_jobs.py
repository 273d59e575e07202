"""Runs a round of Celery's tasks for each line of the input. The argument is the URL of the broker and the results."""

import sys
from typing import Any

import celery  # type: ignore[import-untyped]
from celery.contrib.testing.worker import start_worker  # type: ignore[import-untyped]


def square(number: int) -> int:
    return number * number


def total(numbers: list[int]) -> int:
    return sum(numbers)


def fail_once(task: Any) -> int:
    if not task.request.retries:
        raise task.retry(countdown=0)
    return int(task.request.retries)


def main() -> None:
    application = celery.Celery(broker=sys.argv[1], backend=sys.argv[1])
    application.conf.update(worker_redirect_stdouts=False, broker_transport_options={"polling_interval": 0.05})
    squaring, adding, retrying = (
        application.task(square),
        application.task(total),
        application.task(bind=True)(fail_once),
    )
    with start_worker(application, perform_ping_check=False, shutdown_timeout=30):
        for _ in sys.stdin:
            squares = [squaring.s(number) for number in range(4)]
            results = [celery.group(squares)(), celery.chord(squares)(adding.s()), (squaring.s(2) | squaring.s())()]
            results += [retrying.delay(), squaring.apply_async([5], priority=6)]
            assert [result.get(timeout=60, interval=0.05) for result in results] == [[0, 1, 4, 9], 14, 16, 1, 25]
            print("done", flush=True)


if __name__ == "__main__":
    main()
