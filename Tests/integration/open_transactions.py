"""Stops a transaction across shards between its steps, and checks later that it is whole or absent.

The transaction appends to one list on each shard of a `gateways.Cluster`. The first shard is its home.
"""

import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from gateways import HOLDING_TRIES, TAGS, Cluster, gets_intent, is_error, role
from wire import Closed, command, wait_for

KEYS = tuple(f"{tag}list" for tag in TAGS)
OLD, NEW = [b"old"], [b"old", b"new"]
SCRIPT = """local lengths = {}
for i, key in ipairs(KEYS) do lengths[i] = redis.call('RPUSH', key, 'new') redis.call('ECHO', '') end
return lengths"""
UNKNOWN, COMMITTED = "ERR The outcome of the write is unknown", "ERR The transaction is committed, but"


def states(node: Any) -> list[str]:
    """Returns the states in CLUSTER TRANSACTIONS."""
    return [each[each.index(b"state") + 1].decode() for each in node.call("CLUSTER", "TRANSACTIONS")]


def wait_for_no_records(cluster: Cluster) -> None:
    running = [node for node in cluster.nodes if node.process.poll() is None]
    wait_for(lambda: not any(map(states, running)), 30, what="no reservation or decision is left")


def wait_for_replica(cluster: Cluster, shard: int) -> None:
    offset = int(role(cluster.primaries[shard])["master_repl_offset"])

    def has_all() -> bool:
        state = role(cluster.replica(shard))
        return state["master_link_status"] == "up" and int(state["slave_repl_offset"]) >= offset

    wait_for(has_all, 30, what="the replica has all changes")


def replace_primary(cluster: Cluster, shard: int) -> None:
    cluster.primaries[shard].kill()
    cluster.fail_over(shard, "TAKEOVER")


class OpenTransaction:
    """`form` is "MULTI", which runs at each shard, or "script", which runs on the entry node."""

    def __init__(
        self, cluster: Cluster, form: str, keys: Sequence[str] = KEYS, last: Sequence[object] = (), source: str = SCRIPT
    ) -> None:
        """`last` is a further command of the MULTI."""
        self.cluster, self.keys = cluster, keys
        self.home, self.participant = cluster.primaries[:2]
        # A MULTI has its home on the shard of its entry node.
        shard = 0 if form == "MULTI" else 2
        self.entry = cluster.replica(shard) if len(cluster.nodes) > 3 else cluster.primaries[shard]
        self.is_decided = False
        self._commands: list[Sequence[object]] = [("EVAL", source, len(keys), *keys)]
        if form == "MULTI":
            self._commands = [("MULTI",), *(("RPUSH", key, "new") for key in keys), *filter(None, [last]), ("EXEC",)]
        self.wire = cluster.connect(self.entry)

    def prepare(self) -> None:
        """Stores the old lists. A first run tells the entry node the home's generation."""
        self.send()
        assert isinstance(reply := self.reply(), list), reply
        for key in self.keys:
            assert self.wire.pipeline([("DEL", key), ("RPUSH", key, "old")]) == [1, 1]
        wait_for_no_records(self.cluster)
        self.cluster.wait_for_replicas()

    def send(self) -> None:
        self.wire.send(b"".join(command(*words) for words in self._commands))

    def reply(self) -> Any:
        """Returns None if the entry node has died."""
        try:
            return [self.wire.read() for _ in self._commands][-1]
        except Closed:
            return None

    def is_waiting(self) -> bool:
        """Whether EXEC or EVAL has no reply yet. It reads the replies before that one."""
        for _ in self._commands[:-1]:
            self.wire.read()
        self._commands = self._commands[-1:]
        return bool(self.wire.is_quiet())

    def stop_before_decision(self, before: Callable[[], object] = lambda: None) -> "OpenTransaction":
        """Afterwards the home is stopped, and the participants have intents."""
        for _ in range(HOLDING_TRIES):
            self.prepare()
            before()
            self._send_and_hold_home(self.home.pause)
            if gets_intent(self.participant):
                return self
            self.home.resume()
            self.reply()
        raise AssertionError("the participant gets no intent")

    def stop_after_decision(self, before: Callable[[], object] = lambda: None) -> "OpenTransaction":
        """Afterwards the home has decided, and `participant` has paused its writes before it has finished."""
        for _ in range(HOLDING_TRIES):
            self.prepare()
            before()
            self._send_and_hold_home(partial(self.home.call, "CLIENT", "PAUSE", 60_000, "WRITE"))
            if not gets_intent(self.participant):
                self.home.call("CLIENT", "UNPAUSE")
                self.reply()
                continue
            assert self.participant.call("CLIENT", "PAUSE", 60_000, "WRITE") == "OK"
            assert self.home.call("CLIENT", "UNPAUSE") == "OK"
            deadline = time.monotonic() + 3
            while time.monotonic() < deadline:
                if "decided" in states(self.home):
                    self.is_decided = True
                    return self
                time.sleep(0.01)
            # On a slow machine, the participant has asked the home first, and so aborted the attempt.
            self.participant.call("CLIENT", "UNPAUSE")
            self.reply()
        raise AssertionError("the home does not decide")

    def stop(self, step: str) -> "OpenTransaction":
        return self.stop_before_decision() if step == "reserved" else self.stop_after_decision()

    def go_on(self) -> None:
        self.home.resume()
        if self.participant.process.poll() is None:
            assert self.participant.call("CLIENT", "UNPAUSE") == "OK"

    def lists(self) -> list[Any]:
        """Reads the lists one by one, when no record is left."""
        wait_for_no_records(self.cluster)
        with self.cluster.primaries[2].gateway.wire() as wire:
            return [wire.call("LRANGE", key, 0, -1) for key in self.keys]

    def assert_whole_or_absent(self) -> None:
        """Lets the transaction end. It may be absent only if it was not decided, and its client has no other news."""
        self.go_on()
        reply, count = self.reply(), len(self.keys)
        is_open = reply is None or is_error(reply, UNKNOWN)
        assert is_open or is_error(reply, COMMITTED) or reply[:count] == [2] * count, reply
        allowed = [[NEW] * count, [OLD] * count] if is_open and not self.is_decided else [[NEW] * count]
        assert (lists := self.lists()) in allowed, f"the reply is {reply!r}, and the lists are {lists}"

    def assert_success(self) -> None:
        self.go_on()
        assert (reply := self.reply()) == [2] * len(self.keys), reply
        assert (lists := self.lists()) == [NEW] * len(self.keys), lists

    def _send_and_hold_home(self, hold: Callable[[], object]) -> None:
        """A script needs the home for its call, and a MULTI only for the decision."""
        if len(self._commands) > 1:
            hold()
            self.send()
        else:
            with self.cluster.between_calls(self.participant, self.send):
                hold()


class Bank:
    """Transfers between accounts on all shards. Their sum is always 0."""

    ACCOUNTS = tuple(f"{tag}account:{number}" for number in range(2) for tag in TAGS)
    TRANSFER = "return {redis.call('DECRBY', KEYS[1], ARGV[1]), redis.call('INCRBY', KEYS[2], ARGV[1])}"

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        assert cluster.nodes[0].gateway.call("MSET", *(word for key in self.ACCOUNTS for word in (key, 0))) == "OK"

    def client(self, node: Any) -> Callable[[int], None]:
        """Returns the step of a `Repeater`, which tolerates no error."""
        return partial(self._step, self._cluster.connect(node))

    def balances(self, wire: Any) -> list[int]:
        assert isinstance(reply := wire.call("MGET", *self.ACCOUNTS), list), reply
        return [int(value) for value in reply]

    def _step(self, wire: Any, number: int) -> None:
        source, target = (self.ACCOUNTS[index % 6] for index in (number, number + 1 + number // 6 % 5))
        by_multi = [("MULTI",), ("DECRBY", source, number), ("INCRBY", target, number), ("EXEC",)]
        for commands in (by_multi, [("EVAL", self.TRANSFER, 2, source, target, number)]):
            reply = wire.pipeline(commands)[-1]
            assert [type(each) for each in reply] == [int, int], reply
        assert sum(balances := self.balances(wire)) == 0, balances
