"""The costs of moving data here: an import from a file and from a server, a large filter, and samples in reverse."""

import os
import statistics
import time
from pathlib import Path
from typing import Any

import tool
from comparison import Report, end
from documents import run
from load import fill
from sketches import additions

FILTER_MEGABYTES = 1024


def import_seconds(source: object, target: Any) -> float:
    target.call("FLUSHALL", "SYNC")
    begin = time.monotonic()
    tool.run("import", source, "--node", target, "--until-idle", "--yes")
    return time.monotonic() - begin


def import_row(source: Any, target: Any, rounds: int) -> list[str]:
    fill(source.port, 300_000, b"v" * 100)
    source.call("SAVE")
    tool.run("create", target, "--yes")
    pairs = [[import_seconds(each, target) for each in (source.folder / "dump.rdb", source)] for _ in range(rounds)]
    return row("seconds for an import of 300,000 keys from a file; from Redis", pairs)


def order_row(node: Any, rounds: int) -> list[str]:
    def cost(step: int) -> float:
        node.call("DEL", "t")
        return run(node, additions(10)[::step])

    return row("µs for TS.ADD, newest first; in order", [[cost(-1), cost(1)] for _ in range(rounds)])


def filter_row(node: Any) -> list[str]:
    piece = os.urandom(1 << 20)
    with node.wire(timeout=300) as wire:
        wire.call("BF.RESERVE", "f", 0.01, 875_200 * FILTER_MEGABYTES, "NONSCALING")
        for count in range(1, FILTER_MEGABYTES + 1):
            assert wire.call("BF.LOADCHUNK", "f", (count << 20) + 1, piece) == "OK"
        wire.call("SAVE")
    node.restart()
    return row("peak MB of a server that loads a filter; the filter", [[node.peak_megabytes(), FILTER_MEGABYTES]])


def row(title: str, pairs: list[list[float]]) -> list[str]:
    columns = [*zip(*pairs, strict=True), tuple(first / second for first, second in pairs)]
    return [title, *(f"{statistics.median(column):.4g}" for column in columns)]


def moving(folder: Path, servers: list[Any], quick: bool) -> None:
    named, rounds = {server.name: server for server in servers}, 3 if quick else 7
    source = named["Redis"].start(folder / "moving-source", options=("--repl-diskless-sync-delay", 0))
    target, single = named["Apus"].start(folder / "moving-target", cluster=True), named["Apus"].start(folder / "moving")
    try:
        rows = [import_row(source, target, rounds), order_row(single, rounds), filter_row(single)]
        Report().table("Moving data", ["what; beside", "first", "second", "ratio"], rows)
    finally:
        end([source, target, single])
