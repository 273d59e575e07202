"""The clients of the check `order`: one sends long pipelines, and one reads their keys meanwhile.

Each pipeline has new keys, so that its values stay small. Their hash tags put them into the slots of the ledger, which
lie on all shards, and at which the moves aim.
"""

import contextlib
import itertools
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any

from servers import Server
from swarm.clients import tokens
from swarm.clients.client import Client
from swarm.ledger import Key, Ledger, Outcome, Write
from swarm.order import Disorder, Excuses, Pipeline, Step, View, disorders
from swarm.site import Site, Words
from wire import Closed, Error, Wire, command

PREFIX = b"order:"
KEYS_PER_PIPELINE = 12
#: A pipeline is read for the last time and deleted after so many later ones. So it meets the faults of the round.
KEPT_COUNT = 24
#: The times from sending a pipeline to its interruption, or to a read. A run takes some milliseconds.
DELAYS_SECONDS = (0, 0.0003, 0.001, 0.002, 0.005)
#: A kill waits no longer for a connection to its victim.
CONNECT_SECONDS = 1


class Pipelines:
    """The pipelines of the present round."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._all: list[Pipeline] = []
        self._has_new = threading.Event()

    def add(self, pipeline: Pipeline) -> None:
        self._all.append(pipeline)
        self._has_new.set()

    def wait_for_next(self, seconds: float) -> Pipeline | None:
        if not self._has_new.wait(seconds):
            return None
        self._has_new.clear()
        return self._all[-1]

    def judge(self, excuses: Excuses) -> list[Disorder]:
        """Reads the remaining keys once more. Call it while no client runs."""
        kept = [pipeline for pipeline in self._all if not pipeline.is_retired]
        for pipeline, reply in zip(kept, self._site.send([("MGET", *each.keys) for each in kept]), strict=True):
            pipeline.views.append(View(_values(pipeline.keys, reply), len(pipeline.outcomes), is_at_rest=True))
        lost = [pipeline for pipeline in self._all if not pipeline.is_answered]
        self._site.note(
            f"{len(self._all)} pipelines have {sum(len(each.views) for each in self._all)} views; {len(lost)} have "
            f"lost their connection, and {sum(not excuses.may_hide_errors(each) for each in lost)} must be a prefix"
        )
        return [disorder for pipeline in self._all for disorder in disorders(pipeline, excuses)]

    def clear(self) -> None:
        """Deletes the remaining keys. Call it while no client runs."""
        self._site.send([_retire(pipeline) for pipeline in self._all if not pipeline.is_retired])
        self._all.clear()
        self._has_new.clear()


class PipelineWriter(Client):
    pause_seconds = 0.15
    moving_share = 0.1
    most_msets = 2

    def __init__(self, site: Site, name: str, pipelines: Pipelines, ledger: Ledger) -> None:
        super().__init__(site, name)
        #: The share of the pipelines whose connection the client closes before it has read a reply.
        self.hang_up_share = 0.0
        self._pipelines = pipelines
        self._ledger = ledger
        self._names = (f"{name}-{number}" for number in itertools.count())
        self._kept: deque[Pipeline] = deque()

    def send_and_kill(self, node: Server, kill: Callable[[], None]) -> None:
        """Calls `kill` once, if possible while `node` works on a pipeline."""
        is_killed = False

        def interrupt(pipeline: Pipeline) -> None:
            nonlocal is_killed
            kill()
            is_killed = pipeline.is_entry_killed = True

        with contextlib.suppress(OSError, Closed), node.connect_to_gateway(CONNECT_SECONDS) as wire:
            self._send(wire, node, interrupt)
        if not is_killed:
            kill()

    def _step(self, wire: Wire) -> None:
        assert self._node
        hangs_up = self._chance.random() < self.hang_up_share
        pipeline = self._send(wire, self._node, (lambda _: wire.close()) if hangs_up else None)
        if not pipeline.has_errors:
            self._kept.append(pipeline)
        if len(self._kept) > KEPT_COUNT and not (oldest := self._kept.popleft()).is_retired:
            is_read = _add_view(oldest, oldest.keys, wire.call("MGET", *oldest.keys), len(oldest.outcomes))
            # After a read that may have been stale, the keys stay for the read at rest.
            if is_read and not any(disorders(oldest, Excuses())):
                wire.call(*_retire(oldest))

    def _send(self, wire: Wire, node: Server, interrupt: Callable[[Pipeline], None] | None) -> Pipeline:
        name = next(self._names)
        pipeline = Pipeline(name, node.name, self._steps(name))
        request, sent = b"".join(command(*_words(step)) for step in pipeline.steps), time.time()
        self._pipelines.add(pipeline)
        try:
            wire.send(request)
            if interrupt:
                time.sleep(self._chance.choice(DELAYS_SECONDS))
                interrupt(pipeline)
            for index, step in enumerate(pipeline.steps):
                reply = wire.read()
                pipeline.outcomes.append(tokens.outcome_of(reply))
                if isinstance(reply, Error) and "OOM " in reply:
                    self._site.note_oom(f"the client of {self._name}")
                if not step.token and not isinstance(reply, Error):
                    values = reply if len(step.keys) > 1 else [reply]
                    pipeline.views.append(View(_values(step.keys, values), answered_count=index, position=index))
        finally:
            for step, outcome in itertools.zip_longest(pipeline.steps, pipeline.outcomes):
                if step.token and not step.keys[0].startswith(PREFIX):
                    key = Key(0, step.keys[0])
                    self._ledger.add(Write(step.token, (key,), outcome or Outcome.UNKNOWN, sent, time.time()))
        return pipeline

    def _steps(self, name: str) -> list[Step]:
        chance, ledger_names = self._chance, [key.name for key in tokens.keys_in(0)]

        def new_keys(count: int, suffix: str) -> tuple[bytes, ...]:
            return tuple(b"%s{%s}%s" % (PREFIX, tag, suffix.encode()) for tag in chance.sample(ledger_names, count))

        keys = new_keys(KEYS_PER_PIPELINE, name)
        targets: list[tuple[bytes, ...]] = [(chance.choice(keys),) for _ in range(chance.randint(20, 200))]
        for number in range(chance.randint(0, self.most_msets)):
            targets[chance.randrange(len(targets))] = new_keys(chance.randint(2, 3), f"{name}:{number}")
        if chance.random() < 0.5:  # The clients of the ledger use this key, too.
            shared = chance.choice([each for each in ledger_names if b":string:" in each])
            for index in chance.sample(range(len(targets)), 3):
                targets[index] = (shared,)
        steps: list[Step] = []
        for target in targets:
            steps.append(Step(target, f"{name}.{len(steps)}".encode()))
            if chance.random() < 0.04:
                steps.append(Step(tuple(chance.sample(keys, chance.choice([1, 1, 3])))))
        return steps


class PipelineReader(Client):
    """Reads keys of the newest pipeline through another node, while its writes are on their way."""

    pause_seconds = 0.005
    #: The other pipelines meet no lock of this client, so their runs stay whole.
    watched_share = 0.6
    #: The other reads are a MULTI.
    mget_share = 0.5

    def __init__(self, site: Site, pipelines: Pipelines) -> None:
        super().__init__(site, "pipeline reader")
        self._pipelines = pipelines

    def _step(self, wire: Wire) -> None:
        assert self._node
        chance, pipeline = self._chance, self._pipelines.wait_for_next(0.1)
        if not pipeline or chance.random() >= self.watched_share:
            return
        if pipeline.entry == self._node.name:
            self.disconnect()
            return
        all_keys = pipeline.keys
        for _ in range(3):
            time.sleep(chance.choice(DELAYS_SECONDS))
            keys, answered_count = chance.sample(all_keys, chance.randint(2, len(all_keys))), len(pipeline.outcomes)
            if chance.random() < self.mget_share:
                reply = wire.call("MGET", *keys)
            else:
                reply = wire.pipeline([("MULTI",), *(("GET", key) for key in keys), ("EXEC",)])[-1]
            _add_view(pipeline, keys, reply, answered_count)
            if pipeline.is_answered:
                return


def _words(step: Step) -> Words:
    if not step.token:
        return ("MGET" if len(step.keys) > 1 else "GET", *step.keys)
    if len(step.keys) > 1:
        return ("MSET", *(word for key in step.keys for word in (key, step.token)))
    return ("APPEND", step.keys[0], step.token + b" ")


def _values(keys: Sequence[bytes], replies: Sequence[Any]) -> dict[bytes, bytes]:
    return {key: reply or b"" for key, reply in zip(keys, replies, strict=True)}


def _add_view(pipeline: Pipeline, keys: Sequence[bytes], reply: Any, answered_count: int) -> bool:
    """Returns false if the read has failed, or may have met the deletion of the keys."""
    if pipeline.is_retired or not isinstance(reply, list) or any(isinstance(each, Error) for each in reply):
        return False
    pipeline.views.append(View(_values(keys, reply), answered_count))
    return True


def _retire(pipeline: Pipeline) -> Words:
    """Returns the command that deletes the keys that only this pipeline uses."""
    pipeline.is_retired = True
    return ("DEL", *(key for key in pipeline.keys if key.startswith(PREFIX)))
