"""Restores random moments of a run from its archive, and compares each with what the clients have seen."""

import json
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from gateway_history import STRING
from history import Anomaly, History, Kind, Outcome, wall_clock
from servers import COMMAND, Unsettled, Violation
from transaction_history import TransactionHistory
from wire import Wire

#: A restore has each write that was acknowledged so long before its time, and none that was sent so long after it.
MARGIN_SECONDS = 0.1
PORT = 6000


def run_tool(*words: object) -> str:
    done = subprocess.run([COMMAND[0], *map(str, words)], capture_output=True, text=True, timeout=120)
    if done.returncode:
        raise Violation(f"apus {' '.join(map(str, words))} has failed: {done.stderr.strip()}")
    return done.stdout


def untimely_appends(history: History, values: Sequence[bytes], moment: float) -> Iterator[Anomaly]:
    for append in history.appends:
        if append.value in values and append.start > moment + MARGIN_SECONDS:
            yield Anomaly(Kind.UNEXPECTED, moment, f"{history.key} has {append}")
        is_due = append.outcome is Outcome.ACKNOWLEDGED and append.end < moment - MARGIN_SECONDS
        if is_due and values.count(append.value) != 1:
            yield Anomaly(Kind.LOST, moment, f"{history.key} has {append} {values.count(append.value)} times")


class ArchiveCheck:
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._url = f"file://{folder}/archive"
        self._wall_offset = time.time() - time.monotonic()

    def require_window(self, start: float, end: float) -> None:
        """The times are monotonic."""
        if not (self._folder / "archive/archive").exists():
            raise Unsettled("there is no archive")
        windows = json.loads(run_tool("archive", "list", self._url, "--json"))["windows"]
        times = [(each["from"] / 1000 - self._wall_offset, each["to"] / 1000 - self._wall_offset) for each in windows]
        if not any(first <= start and end <= last for first, last in times):
            raise Unsettled(f"the archive has only {[tuple(map(wall_clock, each)) for each in times]}")

    def anomalies(
        self, moments: Sequence[float], lists: Sequence[History], rounds: Sequence[TransactionHistory]
    ) -> Iterator[Anomaly]:
        keys = [history.key for history in lists] + [key for each in rounds for key in each.keys]
        options = ["--port", str(PORT), "--bind", "127.0.0.1", "--save", "", "--dir", str(self._folder)]
        with subprocess.Popen([*COMMAND, *options], stdout=subprocess.PIPE, text=True) as server:
            try:
                next(line for line in server.stdout or () if "Ready to accept" in line)
                for moment in moments:
                    values = self._restore(moment, keys)
                    found = [
                        each for history in lists for each in untimely_appends(history, values[history.key], moment)
                    ]
                    found += [each for history in rounds for each in history.torn_in(values)]
                    yield from (
                        Anomaly(each.kind, moment, f"restored to {wall_clock(moment)}, {each.text}")
                        for each in found[:1]
                    )
            finally:
                server.kill()

    def _restore(self, moment: float, keys: Sequence[str]) -> Mapping[str, list[bytes]]:
        backup = self._folder / "restored"
        run_tool("archive", "extract", self._url, backup, "--to", f"{moment + self._wall_offset:.3f}")
        run_tool("cluster", "restore", backup, "--node", PORT, "--match", "*", "--no-verify", "--yes")
        shutil.rmtree(backup)
        with Wire(("127.0.0.1", PORT), 60) as wire:
            replies = wire.pipeline([("MGET", key) if STRING in key else ("LRANGE", key, 0, -1) for key in keys])
            wire.call("FLUSHALL")
        return {key: [value for value in reply if value] for key, reply in zip(keys, replies, strict=True)}
