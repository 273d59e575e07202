"""The measurements of `./bench --manual`. They take 20 minutes, and give all figures of docs/performance.md.

The recommended set-up and the other measurements are two runs, each with its own facts. The tables of a run are written
only after its last measurement.
"""

import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import charts
import production_parts
import values
from archiving import report_archive_costs
from cold_values import cold_values, report_compression
from comparison import Report
from cpu import CPU
from delays import Delays
from documents import documents
from durability import Durability
from encryption import Encryption
from gateway import gateway
from long_scripts import long_scripts
from manual_tables import COLLECTION_LOADS, COLLECTION_SIZES, PAGES, PRODUCTION_RUN, PRODUCTION_TABLES, RUN, SCRIPTS
from nodes import ROOT, commands_of
from pages import with_tables
from replication import Replication
from scripts import Scripts
from search import search
from sketches import sketches
from space import Space
from standby import report_standby
from vectors import Sample, mnist, report_vector_sets


def measurements(folder: Path, servers: list[Any]) -> dict[str, Callable[[], object]]:
    """Most of them are quick runs of a part of `./bench`."""
    quick = (folder, servers, True)
    loads = [each for each in values.LOADS if each.title in COLLECTION_LOADS.values()]
    sizes = [each for each in values.SIZES if each.title in COLLECTION_SIZES.values()]
    return {
        "archive": lambda: report_archive_costs(folder, rounds=3),
        "standby": lambda: report_standby(folder, round_count=1, seconds=15, switch_count=2),
        "gateway": lambda: gateway(*quick, is_brief=True),
        "long-scripts": lambda: long_scripts(*quick),
        "failover": lambda: Replication(*quick).failover(),
        "planned failover": lambda: Replication(*quick).planned_failover(rounds=7),
        "throughput": lambda: CPU(*quick).throughput(cluster=False),
        "types": lambda: CPU(*quick).types(loads, sizes),
        "scripts": lambda: Scripts(*quick).scripts(SCRIPTS.values()),
        "latency": lambda: Delays(*quick).latency(),
        "long": lambda: Delays(*quick).long_commands(without=("PING", "SMEMBERS", "XRANGE", "LREM")),
        "memory": lambda: Space(folder, servers, False).memory(),
        "saving": lambda: Durability(*quick).saving_small_values(),
        "cold": lambda: cold_values(*quick),
        "compression": lambda: report_compression(folder / "compression"),
        "documents": lambda: documents(*quick),
        "search": lambda: search(*quick, is_brief=True),
        "sketches": lambda: sketches(*quick),
        "vectors": lambda: report_vector_sets(folder, servers, "MNIST", Sample(mnist())),
        "tls": lambda: Encryption(*quick).tls(loads=[]),
        "info": lambda: CPU(*quick).info(),
        "start": lambda: CPU(*quick).start_up(),
    }


def first_match(pattern: str, text: str) -> str:
    match = re.search(pattern, text, re.MULTILINE)
    return match[1] if match else "unknown"


def facts_of_run(servers: list[Any], seconds: float) -> Iterator[list[str]]:
    def version(server: Any) -> str:
        banner = subprocess.check_output([*commands_of(server.kind), "--version"], text=True)
        return f"{server.name} " + first_match(r" v=(\S+)", banner)

    processor = first_match(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    yield ["machine", f"{len(os.sched_getaffinity(0))} cores of {processor}"]
    yield ["system", first_match(r'^PRETTY_NAME="(.*)"', Path("/etc/os-release").read_text())]
    yield ["servers", ", ".join(map(version, servers))]
    yield ["duration", f"{seconds / 60:.0f} minutes"]


def write_pages(of_production: bool) -> None:
    texts = {}
    for page, tables in PAGES.items():
        chosen = {name: table for name, table in tables.items() if (name in PRODUCTION_TABLES) == of_production}
        texts[page] = with_tables((ROOT / page).read_text(), chosen, Report.printed)
    for name, text in texts.items():
        (ROOT / name).write_text(text)


def run(title: str, parts: dict[str, Callable[[], object]], servers: list[Any]) -> None:
    start = time.monotonic()
    for name, measure in parts.items():
        print(f"\n## {name}, from second {time.monotonic() - start:.0f}", flush=True)
        measure()
    Report().table(title, ["", "fact"], facts_of_run(servers, time.monotonic() - start))


def manual(folder: Path, servers: list[Any], is_only_production: bool) -> None:
    run(PRODUCTION_RUN, production_parts.for_manual(folder), [each for each in servers if each.kind != "valkey"])
    write_pages(of_production=True)
    if is_only_production:
        return
    run(RUN, measurements(folder, servers), servers)
    write_pages(of_production=False)
    charts.draw(Report.tables, ROOT / "docs/charts")
