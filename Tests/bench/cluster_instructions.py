"""Counts the instructions that the workers of a cluster need for one request through the gateway, with callgrind.

Two shards with one replica each have a write quorum, append-only files and signed links. The client enters at a
replica, as the user `app` of `apus init`. The counts leave out the ticks, and OpenSSL, whose code depends on the
processor. The client rests after each write, so that no two share a batch or a confirmation on any machine.

    cluster_instructions.py [--profile]
"""

import argparse
import contextlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, cast

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))

import instructions
from nodes import APUS, ClusterNode, free_port, give_out_slots, wait_for_cluster
from wire import Wire, wait_for

#: Callgrind counts within the first function, except within the second.
COUNTED = ("*ApusServer6WorkerC3run*during*", instructions.TIMED_FUNCTIONS["Worker.tick"])
APP = "on >secret ~* &* +@all -@admin -flushall -swapdb -migrate".split()
OPTIONS = [
    *("--replica-write-quorum", 1, "--appendonly", "yes", "--cluster-secret", "a secret of the cluster"),
    *("--cluster-node-timeout", 600_000, "--slowlog-log-slower-than", 100_000_000, "--hash-seed", "instructions"),
    *("--hz", 2, "--user", "app", *APP, *instructions.WITHOUT_PURGING_THREAD),
]
#: Keys of the first and of the second shard.
FIRST, SECOND = "{b}", "{a}"


@dataclass(frozen=True)
class Load:
    #: The commands of the nth pipeline.
    pipeline: Callable[[int], list[tuple[str, ...]]]
    reply: object
    count: int
    pause_seconds: float


def keys(number: int, count: int) -> list[str]:
    return [f"{(FIRST, SECOND)[index % 2]}{(number + index) % 100:013}" for index in range(count)]


def mset(names: list[str]) -> tuple[str, ...]:
    return ("MSET", *(word for name in names for word in (name, "abc")))


LOADS = {
    "forwarded GET": Load(lambda number: [("GET", key) for key in keys(number, 32)], b"abc", 200, 0),
    "SET with a quorum": Load(lambda number: [("SET", keys(number, 2)[1], "abc")], "OK", 60, 0.03),
    "MSET across shards": Load(lambda number: [mset(keys(number, 5))], "OK", 40, 0.06),
}


def traced_node(folder: Path, program: Path) -> Any:
    """`program` is the server without its debug information, which Valgrind cannot read."""
    port = free_port()
    node: Any = cast(Any, ClusterNode)("apus", folder, "--gateway-port", port, *OPTIONS, workers=1)
    valgrind = ["valgrind", "--tool=callgrind", "--callgrind-out-file=counts", "--collect-atstart=no", "--quiet"]
    valgrind += [f"--dump-before={instructions.MARK_FUNCTION}", *(f"--toggle-collect={each}" for each in COUNTED)]
    # The shell puts the program in the place of the node's own one.
    node.prefix = ["sh", "-c", f'shift; exec {shlex.join([*valgrind, "--fair-sched=yes", str(program)])} "$@"', "sh"]
    node.gateway_port = port
    return node


def take_counts(nodes: list[Any]) -> Counter[str]:
    """Returns the instructions of each function since the last call."""
    counts: Counter[str] = Counter()
    for node in nodes:
        node.call(*instructions.MARK)
        for dump in node.folder.glob("counts.*"):
            counts.update(read_counts(dump.read_text(errors="replace")))
            dump.unlink()
    return counts


def read_counts(text: str) -> Counter[str]:
    """Reads the format of callgrind. The line after `calls=` has the cost of the called function."""
    names: dict[tuple[str, str], str] = {}
    present, counts, is_call = {"ob": "", "fn": ""}, Counter[str](), False
    for line in text.splitlines():
        if match := re.match(r"(c?)(ob|fn)=\((\d+)\) ?(.*)", line):
            name = names.setdefault((match[2], match[3]), match[4])
            if not match[1]:
                present[match[2]] = name
        elif (match := re.match(r"[-+*\d]\S* (\d+)$", line)) and not is_call and "libcrypto" not in present["ob"]:
            counts[present["fn"]] += int(match[1])
        is_call = line.startswith("calls=")
    return counts


@contextlib.contextmanager
def traced_cluster(folder: Path) -> Iterator[list[Any]]:
    program = folder / "apus"
    subprocess.run(["strip", "-g", "-o", program, shutil.which(APUS[0]) or APUS[0]], check=True)
    with contextlib.ExitStack() as ending:
        nodes = [traced_node(folder / str(number), program) for number in range(4)]
        for node in nodes:
            ending.callback(node.launch().kill)
        for epoch, node in enumerate(nodes, 1):
            node.wait_for_log("Ready to accept", instructions.DEADLINE)
            node.call("CLUSTER", "SET-CONFIG-EPOCH", epoch)
        give_out_slots(nodes[:2])
        for number, node in enumerate(nodes):
            for other in nodes[:number]:
                node.meet(other)
        wait_for_cluster(nodes, seconds=instructions.DEADLINE)
        for primary, replica in zip(nodes[:2], nodes[2:], strict=True):
            assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
        for replica in nodes[2:]:
            replica.wait_for_link(instructions.DEADLINE)
        yield nodes


def send(wire: Wire, load: Load, count: int) -> int:
    """Returns the number of commands."""
    total = 0
    for number in range(count):
        commands = load.pipeline(number)
        assert wire.pipeline(commands) == [load.reply] * len(commands)
        total += len(commands)
        time.sleep(load.pause_seconds)
    return total


def measure() -> dict[str, dict[str, float]]:
    """Returns the instructions per command of each function on all nodes, by the name of the load."""
    with tempfile.TemporaryDirectory() as folder, traced_cluster(Path(folder)) as nodes:
        with Wire(("127.0.0.1", nodes[2].gateway_port), instructions.DEADLINE) as wire:
            assert wire.call("AUTH", "app", "secret") == "OK"
            everything = mset([f"{tag}{number:013}" for tag in (FIRST, SECOND) for number in range(100)])
            wait_for(lambda: wire.call(*everything) == "OK", instructions.DEADLINE, what="the cluster takes writes")
            measured = {}
            for name, load in LOADS.items():
                send(wire, load, 5)
                # A read of a key that has changed within the last second costs more.
                time.sleep(1.2 if not load.pause_seconds else 0)
                *_, base = take_counts(nodes), take_counts(nodes)
                count = send(wire, load, load.count)
                measured[name] = {function: cost / count for function, cost in (take_counts(nodes) - base).items()}
            return measured


def main() -> None:
    parser = argparse.ArgumentParser(description="Instructions per request through the gateway, counted by callgrind.")
    parser.add_argument("--profile", action="store_true", help="also by function")
    options = parser.parse_args()
    for name, functions in measure().items():
        print(f"{name:24} {sum(functions.values()):10,.0f} instructions", flush=True)
        if options.profile:
            cast(Any, instructions).show_profile(instructions.Counts(0, 0, 0, functions))


if __name__ == "__main__":
    main()
