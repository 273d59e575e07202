"""The stopwatch counts the delays that a server causes, and not those that other threads cause."""

import os
import subprocess

from stopwatch import Stopwatch


def test_waits_for_a_cpu_do_not_count(start):
    node = start("apus", start=False)
    node.prefix = ["taskset", "-c", str(min(os.sched_getaffinity(0)))]
    node.start()
    rivals = [subprocess.Popen([*node.prefix, "sh", "-c", "while :; do :; done"]) for _ in range(4)]
    try:
        with Stopwatch(node) as watch:
            node.call("EVAL", "local stop = os.clock() + 0.05 while os.clock() < stop do end", 0)
    finally:
        for rival in rivals:
            rival.kill()
            rival.wait()

    assert watch.own < watch.wall / 2


def test_the_sleep_of_a_server_counts(start):
    node = start("apus", workers=1)

    def sleep():
        with Stopwatch(node) as watch:
            node.call("BLPOP", "missing", 0.2)
        return watch.own

    assert any(sleep() > 0.1 for _ in range(50))
