"""Rebuilds a cluster's data from its feed, with a consumer that is killed again and again."""

import base64
import json
import random
import time
from collections.abc import Iterator, Sequence
from typing import Any

from servers import Violation
from settings import PATIENCE_SECONDS
from swarm.checks import copies
from swarm.checks.digests import difference, read_digests
from swarm.faults.scene import Scene
from swarm.findings import Check
from swarm.site import Site
from swarm.standby.state import data_of
from wire import Error, Wire

LIFE_SECONDS = (0.05, 2.5)
KILL_COUNT = 6

Line = dict[str, Any]


def consume(scene: Scene) -> None:
    """Loads a moment of the archive into a single server, and feeds it the later changes."""
    site, moment = scene.site, time.time()
    copies.wait_for_archive(site)
    backup = copies.extract(site, moment)
    target = scene.effects.cleanup.enter_context(copies.restored(site, backup, name="consumer"))
    consumer = Consumer(site, target, f"{moment:.3f}", scene.chance)
    scene.cue()
    for _ in range(KILL_COUNT):
        # The tool cannot start while the store is away. With the store, it must reach the end in the check.
        consumer.follow(scene.chance.uniform(*LIFE_SECONDS))

    def symptoms() -> Iterator[str]:
        copies.wait_for_archive(site)
        if problem := consumer.follow(PATIENCE_SECONDS, "--to", "latest"):
            if not scene.effects.may_have_gap:
                yield problem
        elif text := difference(data_of(site).digests, read_digests(target)):
            yield f"the consumer {text}"

    scene.effects.later_checks.append((Check.FEED, symptoms))


class Consumer:
    """Applies the changes to a single server at each cursor. Only that cursor survives a kill."""

    def __init__(self, site: Site, target: Wire, cursor: str, chance: random.Random) -> None:
        self._site = site
        self._target = target
        self._cursor = cursor
        self._chance = chance

    def follow(self, seconds: float, *options: str) -> str | None:
        """Runs the tool for at most so long. Returns a sentence unless it has ended by itself, and without an error."""
        call = self._site.tool.start(
            "archive", "follow", self._site.deployment.archive_url, "--from", self._cursor, *options
        )
        code = call.process.wait(seconds)
        call.process.kill()
        texts = call.output.read_bytes().split(b"\n")[:-1]
        call.output.unlink()
        # Most kills would otherwise hit a consumer that has read all lines.
        self._read(texts if code == 0 else texts[: self._chance.randint(len(texts) // 2, len(texts))])
        return None if code == 0 else f"the consumer has the exit code {code}: {call.errors.read_text()[-600:]}"

    def _read(self, texts: Sequence[bytes]) -> None:
        changes: list[Line] = []
        for line in map(json.loads, texts):
            if line["type"] == "change":
                changes.append(line)
            elif line["type"] == "cursor":
                self._apply(changes)
                changes, self._cursor = [], line["cursor"]
            else:
                raise Violation(f"although no acknowledged write was lost, the feed has {line}")

    def _apply(self, changes: Sequence[Line]) -> None:
        _require_whole_transactions(changes)
        commands = [words for each in changes for words in (("SELECT", each["database"]), _words(each))]
        for change, reply in zip(changes, self._target.pipeline(commands)[1::2], strict=True):
            if isinstance(reply, Error):
                raise Violation(f"{change!s:.400} gets the reply {reply}")


def _words(change: Line) -> list[object]:
    return [word if isinstance(word, str) else base64.b64decode(word["base64"]) for word in change["command"]]


def _require_whole_transactions(changes: Sequence[Line]) -> None:
    marks = [change.get("transaction") for change in changes]
    while marks:
        first = marks[0]
        expected = [first | {"index": index} for index in range(max(1, first["count"]))] if first else [None]
        if marks[: len(expected)] != expected:
            raise Violation(f"the transaction {first} is not whole before the next cursor: {changes!s:.600}")
        del marks[: len(expected)]
