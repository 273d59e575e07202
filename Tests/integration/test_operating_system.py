"""Directives for systemd and upstart, the OOM score, CPU affinity, and jemalloc's background thread."""

import os
import pathlib
import socket

import pytest

from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


def threads(node):
    """Returns the ids of the threads by name."""
    found = {}
    for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir():
        try:
            found[(task / "comm").read_text().strip()] = int(task.name)
        except OSError:
            continue  # The thread has ended.
    return found


@pytest.mark.parametrize("mode, is_abstract", [("systemd", False), ("auto", True)])
def test_systemd_is_told_of_readiness_and_the_end(start, tmp_path_factory, mode, is_abstract):
    name = f"@apus-{os.getpid()}" if is_abstract else str(tmp_path_factory.mktemp("s") / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(name.replace("@", "\0"))
        systemd.settimeout(10)
        node = start("apus", "--supervised", mode, start=False).start(env={**os.environ, "NOTIFY_SOCKET": name})
        assert node.client().info()["process_supervised"] == "systemd"
        node.stop()

        assert [systemd.recv(200).split()[-1] for _ in range(3)] == [b"loading...", b"READY=1", b"STOPPING=1"]


def test_the_process_stops_itself_for_upstart(start):
    node = start("apus", "--supervised", "upstart", start=False).launch(env={**os.environ, "UPSTART_JOB": "apus"})

    wait_for(lambda: os.waitid(os.P_PID, node.process.pid, os.WSTOPPED | os.WNOHANG))
    node.resume()

    node.wait_for_log("Ready to accept")


def test_the_oom_score_follows_the_role(start):
    base = int(pathlib.Path("/proc/self/oom_score_adj").read_text())
    node = start("apus", "--oom-score-adj", "relative", "--oom-score-adj-values", "10 20 30")

    def score():
        return int(pathlib.Path(f"/proc/{node.process.pid}/oom_score_adj").read_text())

    assert score() == min(base + 10, 1000)
    node.call("REPLICAOF", "127.0.0.1", 1)
    wait_for_value(min(base + 20, 1000), score)
    node.call("CONFIG", "SET", "oom-score-adj", "no")
    assert score() == base


def test_threads_run_on_their_processors(start):
    first, last = min(os.sched_getaffinity(0)), max(os.sched_getaffinity(0))
    node = start("apus", "--server_cpulist", f"{first}-{first + 1}:2", "--bio_cpulist", last, "--bgsave_cpulist", f"{first},{last}", "--appendonly", "yes")
    with node.wire() as wire:
        wire.pipeline([["SET", "k", "v"], ["CONFIG", "SET", "rdb-key-save-delay", 20_000_000], ["BGSAVE"]])

    expected = {"worker-0": {first}, "disk": {last}, "snapshot": {first, last}}
    wait_for_value(expected, lambda: {name: os.sched_getaffinity(task) for name, task in threads(node).items() if name in expected})


@pytest.mark.parametrize("text", ["x", "1-0", "0-1:0", ",", ":", "0-", "65535", "9" * 30])
def test_an_invalid_list_of_processors_is_reported(start, text):
    assert "is ignored" in start("apus", "--server_cpulist", text).log()


def test_the_thread_of_jemalloc_can_be_switched(start):
    node = start("apus", "--jemalloc-bg-thread", "no")
    assert "jemalloc_bg_thd" not in threads(node)

    node.call("CONFIG", "SET", "jemalloc-bg-thread", "yes")

    wait_for(lambda: "jemalloc_bg_thd" in threads(node))


def test_a_rewrite_runs_on_its_processors(start):
    last = max(os.sched_getaffinity(0))
    node = start("apus", "--aof_rewrite_cpulist", last)
    with node.wire() as wire:
        wire.pipeline([["SET", "k", "v"], ["CONFIG", "SET", "rdb-key-save-delay", 20_000_000], ["BGREWRITEAOF"]])

    wait_for_value([{last}], lambda: [os.sched_getaffinity(task) for name, task in threads(node).items() if name == "snapshot"])


@pytest.mark.parametrize("disables", ["yes", "no"])
def test_huge_pages_are_requested_only_if_allowed(start, disables):
    if not pathlib.Path("/sys/kernel/mm/transparent_hugepage").exists():
        pytest.skip("the kernel has no transparent huge pages")
    node = start("apus", "--disable-thp", disables, "--enable-debug-command", "yes")

    node.call("DEBUG", "POPULATE", 100_000, "key", 1000)

    mappings = pathlib.Path(f"/proc/{node.process.pid}/smaps").read_text().splitlines()
    assert any(line.startswith("VmFlags") and "hg" in line.split() for line in mappings) == (disables == "no")
