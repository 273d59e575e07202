"""Records the pipelines of the gateway's clients, and finds what no stand-alone server would have done.

The clients use three kinds of keys. *Lists* are shared with the cluster clients, and history.py checks them. *Queues*
get unique elements, which blocking pops take. A *string* has its name as its value. It is set once together with
others, and only the same pipeline reads or deletes it.
"""

import itertools
import math
import threading
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from histories.history import Anomaly, Append, History, Kind, Outcome, Read, wall_clock
from wire import Error, Null

QUEUE, STRING = "queue:", "string:"
REDIRECTIONS = ("MOVED ", "ASK ", "TRYAGAIN ")
#: A command that gets one of these errors had no effect.
REFUSALS = (
    "CLUSTERDOWN The command has not run",
    "NOREPLICAS",
    "OOM",
    "MISCONF",
    "LOADING",
    "EXECABORT",
    "ERR The gateway is not available",
)
UNKNOWN_OUTCOME = "ERR The outcome of the write is unknown"
#: The transaction is whole, but its reply is lost.
COMMITTED = "ERR The transaction is committed, but"
#: A refusal of one shard ends like this if the write was split, and has changed other shards.
PARTIAL = "(Other shards have applied their part of the command.)"
POPS = ("BLPOP", "BRPOP")


@dataclass(frozen=True)
class Exchange:
    words: Sequence[str]
    #: None after a timeout or a closed connection.
    reply: Any
    node: str
    start: float
    end: float

    def __str__(self) -> str:
        return (
            f"{' '.join(self.words)} (sent to the gateway of {self.node} at {wall_clock(self.start)}, "
            f"with the reply {self.reply!r} at {wall_clock(self.end)})"
        )

    @property
    def outcome(self) -> Outcome:
        if isinstance(self.reply, Error):
            is_partial = self.words[0] in ("MSET", "DEL") and self.reply.endswith(PARTIAL)
            return Outcome.REFUSED if self.reply.startswith(REFUSALS) and not is_partial else Outcome.UNKNOWN
        return Outcome.ACKNOWLEDGED if self.reply is not None and self.has_fitting_reply else Outcome.UNKNOWN

    @property
    def has_fitting_reply(self) -> bool:
        """Whether the reply can belong to this command."""
        (name, *arguments), reply = self.words, self.reply
        if isinstance(reply, Error):
            is_for_writes = reply.startswith((UNKNOWN_OUTCOME, COMMITTED)) and name in ("LRANGE", "MGET", "ECHO")
            return not is_for_writes and "CROSSSLOT" not in reply and not reply.startswith("EXECABORT")
        match name, reply:
            case (_, None) | ("MSET" | "MULTI", "OK") | ("RPUSH" | "DEL", int()) | ("BLPOP" | "BRPOP", Null()):
                return True
            case "ECHO", bytes():
                return reply == arguments[0].encode()
            case "LRANGE", list():
                return all(isinstance(value, bytes) for value in reply)
            case "MGET", list() if len(reply) == len(arguments):
                return all(
                    value in (Null("null bulk"), key.encode()) for key, value in zip(arguments, reply, strict=True)
                )
            case "BLPOP" | "BRPOP", [bytes(key), bytes()]:
                return key.decode() in arguments[:-1]
        return False

    def anomaly(self, kind: Kind, remark: str = "") -> Anomaly:
        return Anomaly(kind, self.end, f"{remark}: {self}" if remark else str(self))


def without_transactions(pipeline: Sequence[Exchange]) -> Iterator[Exchange]:
    """Leaves out MULTI and EXEC, and gives each command between them its share of the reply to EXEC."""
    exchanges = iter(pipeline)
    for exchange in exchanges:
        if exchange.words[0] != "MULTI" or exchange.reply != "OK":
            if exchange.words[0] != "EXEC":
                yield exchange
            continue
        queued = []
        while (last := next(exchanges)).words[0] != "EXEC":
            queued.append(last)
        replies = [last.reply] * len(queued)
        if isinstance(last.reply, list) and len(last.reply) == len(queued):
            replies = last.reply
        elif isinstance(last.reply, Error) and last.reply.startswith("EXECABORT"):
            replies = [Error(f"{REFUSALS[0]}: {last.reply}")] * len(queued)
        elif not isinstance(last.reply, Error | None):
            replies = [[last.reply]] * len(queued)  # This fits no command.
        for each, reply in zip(queued, replies, strict=True):
            is_plain = each.reply in ("QUEUED", None) or (
                isinstance(each.reply, Error) and not each.reply.startswith(REDIRECTIONS)
            )
            yield Exchange(each.words, reply if is_plain else each.reply, each.node, each.start, last.end)


class Queues:
    """The pushes and pops of all queues."""

    def __init__(self) -> None:
        self.pushes: dict[tuple[str, bytes], Exchange] = {}
        self.pops: list[Exchange] = []

    @property
    def taken(self) -> list[Exchange]:
        """The pops that have returned an element."""
        return [pop for pop in self.pops if pop.outcome is Outcome.ACKNOWLEDGED and pop.reply]

    def anomalies(self, final: Mapping[str, Sequence[bytes]]) -> Iterator[Anomaly]:
        taken = self.taken
        places = Counter((pop.reply[0].decode(), pop.reply[1]) for pop in taken)
        places.update((key, value) for key in final if QUEUE in key for value in final[key])
        for (key, value), count in places.items():
            push = self.pushes.get((key, value))
            if push is None:
                yield Anomaly(Kind.UNEXPECTED, 0, f"{key}: {value!r}")
            elif push.outcome is Outcome.REFUSED:
                yield push.anomaly(Kind.UNEXPECTED)
            elif count > 1:
                pops = [str(pop) for pop in taken if pop.reply[1] == value]
                yield push.anomaly(Kind.DOUBLED, f"popped or left {count} times, among them by {pops}")

        open_pops = [pop.words[1:-1] for pop in self.pops if pop.outcome is Outcome.UNKNOWN]
        explained: dict[int, str] = {}
        for (key, value), push in self.pushes.items():
            is_missing = push.outcome is Outcome.ACKNOWLEDGED and (key, value) not in places
            if is_missing and not assign(key, open_pops, explained, set()):
                yield push.anomaly(Kind.LOST, "no pop with an unknown outcome is left to have taken it")


def assign(key: str, pops: Sequence[Sequence[str]], assigned: dict[int, str], tried: set[int]) -> bool:
    """Finds a pop of its own for a missing element of `key`, and moves others aside for it (Kuhn's matching)."""
    for index, keys in enumerate(pops):
        if key in keys and index not in tried:
            tried.add(index)
            if index not in assigned or assign(assigned[index], pops, assigned, tried):
                assigned[index] = key
                return True
    return False


class Strings:
    """The commands on strings of several slots."""

    def __init__(self) -> None:
        #: Whether each key must exist, with the write that has decided it. It has no entry after an unknown outcome.
        self.expected: dict[str, tuple[bool, Exchange]] = {}
        #: The MSETs of the strict mode with an unknown outcome, by their first key, unless a DEL may have followed.
        self._open: dict[str, Exchange] = {}

    @property
    def keys(self) -> list[str]:
        return [*self.expected, *(key for write in self._open.values() for key in write.words[1::2])]

    def record(self, exchange: Exchange, is_strict: bool) -> Iterator[Anomaly]:
        (name, *keys), outcome = exchange.words, exchange.outcome
        if name == "MSET" and outcome is Outcome.UNKNOWN and is_strict:
            self._open[keys[0]] = exchange
        elif name == "DEL":
            self._open = {key: write for key, write in self._open.items() if keys[0] not in write.words}
        known = {key: self.expected[key][0] for key in keys if key in self.expected}
        if name == "MSET" and outcome is not Outcome.UNKNOWN:
            self.expected |= dict.fromkeys(keys, (outcome is Outcome.ACKNOWLEDGED, exchange))
        elif name == "MGET" and outcome is Outcome.ACKNOWLEDGED:
            values = zip(keys, exchange.reply, strict=True)
            if wrong := [key for key, value in values if known.get(key, bool(value)) != bool(value)]:
                yield exchange.anomaly(Kind.REORDERED, f"it contradicts {self.expected[wrong[0]][1]}")
        elif name == "DEL" and outcome is Outcome.ACKNOWLEDGED:
            least = sum(known.values())
            if not least <= exchange.reply <= least + len(keys) - len(known):
                yield exchange.anomaly(Kind.MISPLACED, f"the earlier replies say that {least} of the keys existed")
            self.expected |= dict.fromkeys(known, (False, exchange))
        elif name == "DEL" and outcome is Outcome.UNKNOWN:
            for key in known:
                del self.expected[key]

    def anomalies(self, final: Mapping[str, Sequence[bytes]]) -> Iterator[Anomaly]:
        for key, (exists, write) in self.expected.items():
            if list(final[key]) != [key.encode()] * exists:
                kind = Kind.UNEXPECTED if write.outcome is Outcome.REFUSED else Kind.LOST
                yield write.anomaly(kind, f"{key} is {list(final[key])}")
        for write in self._open.values():
            if len({bool(final[key]) for key in write.words[1::2]}) > 1:
                yield write.anomaly(Kind.PARTIAL)


class GatewayHistory:
    """The pipelines of one round. Any thread may record one."""

    def __init__(self, queue_keys: Sequence[str]) -> None:
        self.queue_keys = queue_keys
        #: The histories of the lists that the clients use, by key.
        self.lists: dict[str, History] = {}
        self.counts: Counter[str] = Counter()
        #: The errors that the gateway does not define. Their outcome counts as unknown.
        self.other_errors: Counter[str] = Counter()
        self._queues, self._strings = Queues(), Strings()
        #: The pushes of each pipeline that a node in the strict mode has got.
        self._strict_pushes: list[list[Exchange]] = []
        self._found: list[Anomaly] = []
        self._lock = threading.Lock()

    @property
    def keys(self) -> list[str]:
        """The queues and strings whose final values `anomalies` needs, besides those of the lists."""
        return [*self.queue_keys, *self._strings.keys]

    def anomalies(self, final: Mapping[str, Sequence[bytes]]) -> list[Anomaly]:
        """Returns the anomalies apart from those that the histories of the lists find. A string is a list of one."""
        queues = {key: final[key] for key in self.queue_keys}
        return [
            *self._found,
            *self._queues.anomalies(queues),
            *self._strings.anomalies(final),
            *self._check_strict_order(final),
        ]

    def note_unanswered(self, exchange: Exchange) -> None:
        self._found.append(exchange.anomaly(Kind.UNANSWERED))

    def record(self, pipeline: Sequence[Exchange], is_strict: bool) -> None:
        with self._lock:
            exchanges = list(without_transactions(pipeline))
            if is_strict:
                self._strict_pushes.append([each for each in exchanges if each.words[0] == "RPUSH"])
            for index, exchange in enumerate(exchanges):
                self._judge_reply(exchange)
                name, key, *_ = *exchange.words, ""
                if name in POPS:
                    self._queues.pops.append(exchange)
                    self.counts["pops"] += exchange.outcome is Outcome.ACKNOWLEDGED and bool(exchange.reply)
                elif name == "RPUSH":
                    self._record_push(exchange, exchanges[:index])
                elif name == "LRANGE" and exchange.outcome is Outcome.ACKNOWLEDGED:
                    self._record_read(exchange, exchanges[:index], exchanges[index + 1 :])
                elif STRING in key:
                    self._found += self._strings.record(exchange, is_strict)

    def _check_strict_order(self, final: Mapping[str, Sequence[bytes]]) -> Iterator[Anomaly]:
        """Finds a push that had certainly run when an earlier one of its pipeline had certainly not."""
        spans = {
            (key, value): span for key, each in self.lists.items() for value, span in each.spans(final[key]).items()
        }
        spans |= {(pop.reply[0].decode(), pop.reply[1]): (-math.inf, pop.end) for pop in self._queues.taken}
        for pushes in self._strict_pushes:
            stored = [(push, span) for push in pushes if (span := spans.get((push.words[1], push.words[2].encode())))]
            for (first, (earliest, _)), (second, (_, latest)) in itertools.combinations(stored, 2):
                if first.outcome is Outcome.ACKNOWLEDGED and latest < earliest:
                    yield second.anomaly(Kind.REORDERED, f"in the strict mode, it has overtaken {first}")

    def _judge_reply(self, exchange: Exchange) -> None:
        reply = exchange.reply
        self.counts["gateway"] += 1
        self.counts["gateway unknown"] += exchange.outcome is Outcome.UNKNOWN
        if isinstance(reply, Error) and reply.startswith(REDIRECTIONS):
            self._found.append(exchange.anomaly(Kind.REDIRECTED))
        elif not exchange.has_fitting_reply:
            self._found.append(exchange.anomaly(Kind.MISMATCHED))
        elif isinstance(reply, Error) and not reply.startswith((*REFUSALS, UNKNOWN_OUTCOME, COMMITTED, "NOQUORUM")):
            self.other_errors[f"{reply} (on the gateway)"] += 1

    def _record_push(self, push: Exchange, earlier: Sequence[Exchange]) -> None:
        key, value = push.words[1], push.words[2].encode()
        if QUEUE in key:
            self._queues.pushes[key, value] = push
        else:
            length = push.reply if push.outcome is Outcome.ACKNOWLEDGED else 0
            node = f"the gateway of {push.node}"
            self.lists[key].appends.append(Append(value, node, push.start, push.end, push.outcome, length))
            for each in earlier:
                if tuple(each.words[:2]) == ("RPUSH", key) and each.outcome is Outcome.ACKNOWLEDGED:
                    self.lists[key].orders.append((each.words[2].encode(), value))

    def _record_read(self, read: Exchange, earlier: Sequence[Exchange], later: Sequence[Exchange]) -> None:
        key = read.words[1]
        self.lists[key].reads.append(Read(read.reply, f"the gateway of {read.node}", read.end))
        for exchanges, must_show in ((earlier, True), (later, False)):
            for push in exchanges:
                is_certain = tuple(push.words[:2]) == ("RPUSH", key) and push.outcome is Outcome.ACKNOWLEDGED
                if is_certain and (push.words[2].encode() in read.reply) != must_show:
                    self._found.append(read.anomaly(Kind.REORDERED, f"it has changed places with {push}"))
