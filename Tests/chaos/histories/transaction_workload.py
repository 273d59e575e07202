"""Clients of the gateway that run transactions across shards, and one that watches them on the ordinary ports."""

import contextlib
import itertools
import random
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from histories.connection import Connection, Pipeline
from histories.gateway_history import Exchange
from histories.serial_order import Operation
from histories.transaction_history import TransactionHistory, amounts
from histories.workload import SLOTS, Lists
from layout import Layout, slot_of
from servers import Server, Unsettled
from settings import PATIENCE_SECONDS
from wire import Closed, Error, Null, Wire

#: These clients use all slots.
GENERAL_CLIENT_COUNT = 5
#: These have journals of their own on two shards, so that some go on while another shard is down.
PAIR_CLIENT_COUNT = 6
CLIENT_COUNT = GENERAL_CLIENT_COUNT + PAIR_CLIENT_COUNT
ACCOUNT_COUNT = 6
COUNTER_COUNT = 3
BURST_PAUSE_SECONDS = 0.01
SNAPSHOT_PAUSE_SECONDS = 2

TRANSFER = "return {redis.call('DECRBY', KEYS[1], ARGV[1]), redis.call('INCRBY', KEYS[2], ARGV[1])}"
#: A change between its reads and its writes is overwritten, and so changes the sum. It reads its own writes, too.
SLOW_TRANSFER = """local source, target = redis.call('GET', KEYS[1]) or 0, redis.call('GET', KEYS[2]) or 0
redis.call('MSET', KEYS[1], source, KEYS[2], target + ARGV[1])
return {redis.call('DECRBY', KEYS[1], ARGV[1]), tonumber(redis.call('GET', KEYS[2]))}"""
INCREMENT = "local all = {} for i, key in ipairs(KEYS) do all[i] = redis.call('INCR', key) end return all"
AUDIT = "local all = {} for i, key in ipairs(KEYS) do all[i] = redis.call('GET', key) end return all"
#: An empty argument reads its key, and any other is appended.
JOURNALS = """local replies = {} for i, key in ipairs(KEYS) do
    replies[i] = ARGV[i] == '' and redis.call('LRANGE', key, 0, -1) or redis.call('RPUSH', key, ARGV[i])
end return replies"""
ONE_COMMAND = "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))"
#: This share of the MULTIs may have scripts.
SCRIPTED_SHARE = 0.4
#: This share of the scripts declare only some of their keys, or none.
UNDECLARED_SHARE = 0.7
#: The beginning of a script whose arguments are the number of its keys, the keys, and its own arguments.
KEYS_FROM_ARGUMENTS = "local KEYS, ARGV = {unpack(ARGV, 2, ARGV[1] + 1)}, {unpack(ARGV, ARGV[1] + 2)} "


def script_words(source: str, keys: Sequence[str], arguments: Sequence[str], chance: random.Random) -> list[str]:
    """Returns the arguments of EVAL. The script finds all keys in KEYS, although the call may not declare them."""
    words = [str(len(keys)), *keys, *arguments]
    if chance.random() >= UNDECLARED_SHARE:
        return [source, *words]
    declared = keys[: chance.randrange(len(keys))]
    return [KEYS_FROM_ARGUMENTS + source, str(len(declared)), *declared, *words]


def with_scripts(commands: Pipeline, chance: random.Random) -> Pipeline:
    """Replaces some commands by scripts with the same effect and reply.

    One write stays a plain command. One server then refuses the whole MULTI, and never only a script in it.
    """
    writes = [index for index, words in enumerate(commands) if words[0] not in ("GET", "LRANGE")]
    plain = chance.choice(writes) if writes else None
    return [
        ("EVAL", *script_words(ONE_COMMAND, [key], [name, *rest], chance))
        if index != plain and chance.random() < 0.7
        else (name, key, *rest)
        for index, (name, key, *rest) in enumerate(commands)
    ]


class Client:
    def __init__(
        self,
        name: str,
        connection: Connection,
        lists: Sequence[Lists],
        history: TransactionHistory,
        chance: random.Random,
    ) -> None:
        self._values = (f"{name}-{number}".encode() for number in itertools.count())
        #: Clients with the same slots share their journals.
        self._team = str(sum(1 << SLOTS.index(each.slot) for each in lists))
        self._connection = connection
        self._lists = lists
        self._history = history
        self._chance = chance
        self._round_start = time.monotonic()

    def run(self, uses_strings: bool, pause_seconds: float, stop: threading.Event) -> None:
        kinds = [self._transfer, self._watched_transfer, self._audit, self._increment, self._use_journals]
        kinds.append(self._conditional_transfer)
        weights = [3, 2, 3, 2, 4, 1] if uses_strings else [0, 0, 0, 0, 1, 0]
        with contextlib.closing(self._connection):
            while not stop.is_set():
                start = time.monotonic()
                if self._connection.open():
                    self._chance.choices(kinds, weights)[0]()
                    self._connection.close_by_chance(has_failed=time.monotonic() - start > 1)
                pause = min(BURST_PAUSE_SECONDS, pause_seconds) if self._urgent_slots() else pause_seconds
                time.sleep(max(0, start + pause * self._chance.uniform(0.5, 1.5) - time.monotonic()))

    def _urgent_slots(self) -> list[Lists]:
        """Returns the slots of a running hand-over."""
        now = time.monotonic()
        return [lists for lists in self._lists if now < lists.burst_end]

    def _begin(self, *commands: Sequence[str]) -> list[Exchange] | None:
        """Sends the commands and MULTI. If one fails, nothing more may be sent, because it could run on its own."""
        exchanges = self._connection.send([*commands, ("MULTI",)])
        if any(isinstance(each.reply, Error | None) for each in exchanges):
            self._connection.close()
            return None
        return exchanges

    def _execute(self, commands: Pipeline, *conditions: str) -> Exchange:
        if self._chance.random() < SCRIPTED_SHARE:
            commands = with_scripts(commands, self._chance)
        last = self._connection.send([*commands, ("EXEC", *conditions)])[-1]
        words = ["MULTI", *(word for each in commands for word in each), "EXEC", *conditions]
        return Exchange(words, last.reply, last.node, last.start, last.end)

    def _script(self, source: str, keys: Sequence[str], *arguments: str, name: str = "EVAL") -> Exchange:
        return self._connection.send([(name, *script_words(source, keys, arguments, self._chance))])[0]

    def _transfer(self) -> None:
        keys, amount = self._chance.sample(self._history.accounts, 2), str(self._chance.randint(1, 1000))
        if self._chance.random() < 0.5:
            source = self._chance.choice([TRANSFER, SLOW_TRANSFER])
            self._history.record_transfer(keys, self._script(source, keys, amount))
        elif self._begin():
            commands: Pipeline = [("DECRBY", keys[0], amount), ("INCRBY", keys[1], amount)]
            self._history.record_transfer(keys, self._execute(commands))

    def _watched_transfer(self) -> None:
        """A change that WATCH misses is overwritten, and so changes the sum."""
        keys, amount = self._chance.sample(self._history.accounts, 2), self._chance.randint(1, 1000)
        if exchanges := self._begin(("WATCH", *keys), ("GET", keys[0]), ("GET", keys[1])):
            source, target = amounts([each.reply for each in exchanges[1:3]])
            commands: Pipeline = [("SET", keys[0], str(source - amount)), ("SET", keys[1], str(target + amount))]
            self._history.record_transfer(keys, self._execute(commands), was_watched=True)

    def _conditional_transfer(self) -> None:
        """The same with the conditions of EXEC."""
        keys, amount = self._chance.sample(self._history.accounts, 2), self._chance.randint(1, 1000)
        if exchanges := self._begin(("GET", keys[0]), ("GET", keys[1])):
            source, target = amounts([each.reply for each in exchanges[:2]])
            commands: Pipeline = [("SET", keys[0], str(source - amount)), ("SET", keys[1], str(target + amount))]
            exchange = self._execute(commands, "IFEQ", keys[0], str(source), "IFEQ", keys[1], str(target))
            self._history.record_transfer(keys, exchange, was_watched=True)

    def _audit(self) -> None:
        keys = self._chance.sample(self._history.accounts, ACCOUNT_COUNT)
        way = self._chance.choice(["MULTI", "EVAL", "EVAL_RO"] + ["MGET"] * 3 * self._connection.node.is_strict)
        if way == "MGET":
            self._history.record_audit(self._connection.send([("MGET", *keys)])[0])
        elif way != "MULTI":
            self._history.record_audit(self._script(AUDIT, keys, name=way))
        elif self._begin():
            self._history.record_audit(self._execute([("GET", key) for key in keys]))

    def _increment(self) -> None:
        keys = self._chance.sample(self._history.counters, COUNTER_COUNT)
        if self._chance.random() < 0.4:
            self._history.record_increment(self._script(INCREMENT, keys))
        elif self._begin():
            self._history.record_increment(self._execute([("INCR", key) for key in keys]))

    def _use_journals(self) -> None:
        chance, urgent = self._chance, self._urgent_slots()
        slots = [chance.choice(urgent or self._lists), *chance.choices(self._lists, k=chance.randint(1, 4))]
        chance.shuffle(slots)
        append_share = chance.choice([0, 0.5, 0.5, 0.8])
        values = [next(self._values) if chance.random() < append_share else None for _ in slots]
        keys = [
            self._history.journal(lists.tag, self._team, bool(value))
            for lists, value in zip(slots, values, strict=True)
        ]
        texts = [(value or b"").decode() for value in values]
        if chance.random() < 0.4:
            exchange = self._script(JOURNALS, keys, *texts)
        elif self._begin():
            pairs = zip(keys, texts, strict=True)
            exchange = self._execute([("RPUSH", k, text) if text else ("LRANGE", k, "0", "-1") for k, text in pairs])
        else:
            return
        # A read of one shard can be stale during a hand-over, as docs/internals/write-quorum.md says.
        had_hand_over = all(lists.burst_end > self._round_start for lists in slots)
        self._history.record_journals(list(map(Operation, keys, values)), exchange, had_hand_over and not any(values))


class Observer:
    """Reads the counters one after the other on the ordinary ports."""

    def __init__(self, nodes: Sequence[Server], layout: Layout, history: TransactionHistory, chance: random.Random):
        self._nodes = nodes
        self._owners = {key: layout.owner(slot_of(key)) for key in history.counters}
        self._history = history
        self._chance = chance
        self._wires: dict[Server, Wire] = {}

    def run(self, pause_seconds: float, stop: threading.Event) -> None:
        while not stop.wait(pause_seconds):
            for key in self._chance.sample(self._history.counters, COUNTER_COUNT):
                self._read(key)
        for wire in self._wires.values():
            wire.close()

    def _read(self, key: str) -> None:
        node = self._owners[key]
        try:
            if node not in self._wires:
                self._wires[node] = node.connect(1)
            # A replaced primary may still answer a read, but never the write after it.
            value, proof = self._wires[node].pipeline([("GET", key), ("DEL", f"{key}:absent")])
        except (OSError, Closed):
            value = proof = None
            if node in self._wires:
                self._wires.pop(node).close()
        if proof == 0 and isinstance(value, bytes | Null):
            self._history.record_counter(key, amounts([value])[0], node.name, time.monotonic())
        else:
            named = [each for each in self._nodes if f" {each.host}:" in str(proof)]
            self._owners[key] = self._chance.choice(named or self._nodes)


def take_snapshots(nodes: Sequence[Server], chance: random.Random, stop: threading.Event) -> None:
    """Sends BGSAVE to random nodes. One without an append-only file loads that snapshot after a kill."""
    while not stop.wait(SNAPSHOT_PAUSE_SECONDS):
        with contextlib.suppress(OSError, Closed), chance.choice(nodes).connect(1) as wire:
            wire.call("BGSAVE")


class TransactionWorkload:
    def __init__(self, nodes: Sequence[Server], lists: Sequence[Lists], rate: int, chance: random.Random):
        """`rate` is the transactions per second, apart from short bursts."""
        self._histories: list[TransactionHistory] = []
        self._numbers = itertools.count()
        self._nodes = nodes
        self._lists = lists
        self._rate = rate
        self._chance = random.Random(chance.random())

    @contextlib.contextmanager
    def running(self, layout: Layout) -> Iterator[None]:
        """Runs the clients on new keys. Afterwards every request is recorded."""
        name, stop = str(next(self._numbers)), threading.Event()
        shards = {lists.tag: layout.owner(lists.slot) for lists in self._lists}
        accounts, counters = (self._spread_tags(shards, count) for count in (ACCOUNT_COUNT, COUNTER_COUNT))
        history = TransactionHistory(name, shards, accounts, counters)
        self._histories.append(history)
        pairs = itertools.cycle(itertools.combinations(layout.primaries, 2))
        with ThreadPoolExecutor(CLIENT_COUNT + 2) as threads:
            try:
                observer = Observer(self._nodes, layout, history, random.Random(self._chance.random()))
                runs = [
                    threads.submit(observer.run, 1 / self._rate, stop),
                    threads.submit(take_snapshots, self._nodes, random.Random(self._chance.random()), stop),
                ]
                for index in range(CLIENT_COUNT):
                    chance = random.Random(self._chance.random())
                    connection = Connection(self._nodes, history.note_unanswered, PATIENCE_SECONDS, chance)
                    is_general = index < GENERAL_CLIENT_COUNT
                    owners = layout.primaries if is_general else next(pairs)
                    lists = [each for each in self._lists if shards[each.tag] in owners] or self._lists
                    client = Client(f"t{name}.{index}", connection, lists, history, chance)
                    runs.append(threads.submit(client.run, is_general, CLIENT_COUNT / self._rate, stop))
                yield
            finally:
                stop.set()
        for run in runs:
            run.result()

    def take(self) -> list[TransactionHistory]:
        """Returns the histories since the last call."""
        taken, self._histories = self._histories, []
        return taken

    def require_no_records(self) -> None:
        """Raises Unsettled while a running node has a reservation or a decision."""
        for node in filter(lambda node: node.is_running, self._nodes):
            if records := node.call("CLUSTER", "TRANSACTIONS"):
                raise Unsettled(f"{node} has open transactions: {records}")

    def _spread_tags(self, shards: dict[str, Server], count: int) -> list[str]:
        """Returns random tags, and among them one of each shard."""
        tags = self._chance.sample(list(shards), len(shards))
        one_of_each = list({shards[tag]: tag for tag in tags}.values())
        return [*one_of_each, *(tag for tag in tags if tag not in one_of_each)][:count]
