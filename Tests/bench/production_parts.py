"""The parts of `./bench` that measure the recommended set-up."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from production import FULL, QUICK, Effort, report_single_shard, report_spread_keys
from production_caches import report_caches
from production_delays import report_delays
from production_failures import report_failures
from production_peers import report_peers

MANUAL_EFFORT = Effort(round_count=3, scale=0.5, round_trip_seconds=0.02, timing_seconds=0.5)


def single_shard(folder: Path, _servers: Any, quick: bool) -> None:
    report_single_shard(folder, QUICK if quick else FULL)


def caches(folder: Path, _servers: Any, quick: bool) -> None:
    report_caches(folder, QUICK if quick else FULL)


def production(folder: Path, _servers: Any, quick: bool) -> None:
    for report in report_peers, report_spread_keys, report_delays, report_failures, report_single_shard, report_caches:
        report(folder, QUICK if quick else FULL)


def for_manual(folder: Path) -> dict[str, Callable[[], object]]:
    return {
        "peers": partial(report_peers, folder, replace(MANUAL_EFFORT, scale=1)),
        "production": partial(report_spread_keys, folder, MANUAL_EFFORT),
        "delays": partial(report_delays, folder, MANUAL_EFFORT),
        "failures": partial(report_failures, folder, MANUAL_EFFORT),
        "caches": partial(report_caches, folder, replace(MANUAL_EFFORT, scale=1)),
        "single-shard": partial(report_single_shard, folder, replace(MANUAL_EFFORT, round_count=1)),
    }
