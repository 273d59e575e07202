"""Records what Redis with RedisBloom and RedisTimeSeries replies, passes on and saves for random commands.

`python module_runs.py bloom.so timeseries.so` replaces the recordings in Tests/answers.
"""

import gzip
import json
import sys
import tempfile
from typing import Any

from module_commands import Commands, Words, questions
from nodes import ROOT, Node
from wire import Error, Null

RECORDINGS = ROOT / "Tests/answers/modules.json.gz"
RECORDED_SEEDS = range(8)
#: These figures describe the layout in memory.
LAYOUT = {"Size", "memoryUsage", "chunkCount", "Memory usage", "Total compressions"}
LAYOUT |= {f"{kind} {figure}" for kind in ("Merged", "Unmerged") for figure in ("nodes", "weight")}


def plain(reply: Any) -> Any:
    """A reply as JSON, without the text of an error, the last digits of a number, or the order of rules."""
    if isinstance(reply, Error):
        return "error"
    if isinstance(reply, Null):
        return None
    if isinstance(reply, list):
        items = [plain(item) for item in reply]
        named = zip(["", *map(str, items)], items, strict=False)
        return [sorted(item) if name == "rules" else item for name, item in named if name not in LAYOUT]
    if isinstance(reply, int):
        return reply
    text = reply.decode("latin1") if isinstance(reply, bytes) else str(reply)
    try:
        return f"{float(text) + 0:.7g}"
    except ValueError:
        return text


def replies(node: Any, commands: list[Words]) -> list[Any]:
    with node.wire() as wire:
        return [plain(reply) for reply in wire.pipeline(commands)]


def state(node: Any) -> dict[str, Any]:
    commands = [words for key in sorted(node.call("KEYS", "?[0-9]*")) for words in questions(key.decode())]
    found = {" ".join(words[:2]): reply for words, reply in zip(commands, replies(node, commands), strict=True)}
    # The module makes no estimates for a digest of one number.
    for key in {words[1] for words in commands if words[0] == "TDIGEST.INFO"}:
        facts = found[f"TDIGEST.INFO {key}"]
        if facts[facts.index("Observations") + 1] == 1:
            found |= {f"TDIGEST.{name} {key}": None for name in ("QUANTILE", "CDF")}
    return found


def loading(modules: list[str]) -> list[str]:
    return [word for module in modules for word in ("--loadmodule", module)]


def record(seed: int, modules: list[str]) -> dict[str, Any]:
    commands = Commands(seed).take(1000)
    with tempfile.TemporaryDirectory() as folder:
        node = Node("redis8", folder, "--appendonly", "yes", *loading(modules))
        try:
            node.start()
            run = {"commands": commands, "replies": replies(node, commands), "state": state(node)}
            node.call("SAVE")
        finally:
            node.kill()
        files = {"file": node.folder / "dump.rdb", "stream": next(node.folder.glob("appendonlydir/*.incr.aof"))}
        return run | {name: path.read_bytes().decode("latin1") for name, path in files.items()}


if __name__ == "__main__":
    runs = [record(seed, sys.argv[1:]) for seed in RECORDED_SEEDS]
    RECORDINGS.write_bytes(gzip.compress(json.dumps(runs).encode(), mtime=0))
