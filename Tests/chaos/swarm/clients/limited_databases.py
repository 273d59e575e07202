"""The feature `database-maxmemory`: clients fill databases to their limits, and no other database may notice."""

import contextlib
import itertools
from collections.abc import Iterator
from typing import Any

from fleet import retry
from servers import Unsettled
from swarm.catalog import Fault, Feature
from swarm.clients.client import Client
from swarm.clients.forms import Form
from swarm.clients.tokens import keys_in, outcome_of
from swarm.deployment import DATABASE_LIMIT_BYTES, EVICTING_DATABASE, REFUSING_DATABASE
from swarm.draw import KB, Round
from swarm.findings import Check
from swarm.ledger import Outcome
from swarm.site import Site, Words, ask
from wire import Error, Wire

REFUSAL = (
    f"OOM command not allowed when the used memory of database {REFUSING_DATABASE} > 'database-maxmemory' "
    f"({DATABASE_LIMIT_BYTES} bytes)."
)
JOB_BYTES = 8 * KB
#: A queue of so many jobs is clearly beyond the limit.
TOO_MANY_JOBS = DATABASE_LIMIT_BYTES // JOB_BYTES + 3
PAGE_BYTES = 2 * KB
PAGES_PER_STEP = 8
#: INFO has the memory of a database right to a tenth.
TOLERANCE = 1.1


class QueueFiller(Client):
    """Fills a queue until its database refuses, and then empties it. Each job is also counted in a second list.

    A full queue cannot move to another shard. So the client takes no lull while its queue may have jobs.
    """

    pause_seconds = 0.3
    moving_share = 0.2

    def __init__(self, site: Site, name: str) -> None:
        super().__init__(site, name)
        #: The most jobs that a queue had when its database refused one.
        self.most_jobs = 0
        self._numbers = itertools.count()
        #: The queue and the second list, until both are known to be empty.
        self._lists: list[str] = []

    def _step(self, wire: Wire) -> None:
        with contextlib.suppress(Unsettled):
            ask(wire, [("SELECT", REFUSING_DATABASE)])
            if self._lists:
                self._empty(wire, None)
            tags, number = [key.name.decode() for key in self._chance.sample(keys_in(0), 2)], next(self._numbers)
            self._lists, self.takes_lulls = [f"{{{tag}}}{self._name}:{number}" for tag in tags], False
            self._empty(wire, self._fill(wire))

    def _fill(self, wire: Wire) -> int:
        """Returns the number of jobs."""
        queue, counter = self._lists
        for count in range(TOO_MANY_JOBS):
            commands: list[Words] = [("RPUSH", queue, self._chance.randbytes(JOB_BYTES)), ("RPUSH", counter, count)]
            self._chance.shuffle(commands)
            replies = wire.pipeline(Form.choose_atomic(self._site.draw, self._chance).wrap(commands))
            if any(REFUSAL in error for error in _errors_in(replies)):
                self.most_jobs = max(self.most_jobs, count)
                return count
            if any("OOM " in error for error in _errors_in(replies)):
                self._site.note_oom(f"the client of {self._name}")
            if outcome_of(replies[-1]) is not Outcome.ACKNOWLEDGED:
                raise Unsettled(f"a job gets the reply {replies[-1]}")
        if Feature.TIER not in self._site.draw:  # A value on the disk does not count.
            self._report(Check.LIMITS, f"{queue} has taken {TOO_MANY_JOBS * JOB_BYTES // KB} KB without a refusal")
        return TOO_MANY_JOBS

    def _empty(self, wire: Wire, job_count: int | None) -> None:
        """`job_count` is None if a command had an unknown outcome."""
        queue = self._lists[0]
        pops = Form.TRANSACTION.wrap([("LPOP", name, 2 * TOO_MANY_JOBS) for name in self._lists])
        replies = wire.pipeline([("LMOVE", queue, queue, "LEFT", "RIGHT"), *pops])
        if any(REFUSAL in error for error in _errors_in(replies)):
            self._report(Check.LIMITS, f"the limit keeps a consumer from emptying {queue}: {_errors_in(replies)}")
        if outcome_of(replies[-1]) is not Outcome.ACKNOWLEDGED:
            raise Unsettled(f"the pops get the reply {replies[-1]}")
        counts = [len(elements or ()) for elements in replies[-1]]
        if counts[0] != counts[1] or job_count not in (None, counts[0]):
            self._report(Check.LIMITS, f"{self._lists} have {counts} elements after {job_count} acknowledged jobs")
        self._lists, self.takes_lulls = [], True


class PageWriter(Client):
    """Writes new strings to a database that evicts its own keys."""

    pause_seconds = 0.1

    def __init__(self, site: Site, name: str) -> None:
        super().__init__(site, name)
        self.page_count = 0

    def _step(self, wire: Wire) -> None:
        if wire.call("SELECT", EVICTING_DATABASE) != "OK":
            return
        numbers = range(self.page_count, self.page_count + PAGES_PER_STEP)
        self.page_count += PAGES_PER_STEP
        commands = [("SET", f"page:{number}", self._chance.randbytes(PAGE_BYTES)) for number in numbers]
        replies = wire.pipeline(Form.choose(self._site.draw, self._chance).wrap(commands))
        if any("OOM " in error for error in _errors_in(replies)):
            self._site.note_oom(f"the client of {self._name}")


class LimitRound:
    """The clients and the checks of one round. Create it with a healthy cluster."""

    def __init__(self, site: Site, number: int, faults: Round) -> None:
        self._site = site
        self._filler = QueueFiller(site, f"queue{number}")
        self._pages = PageWriter(site, f"pages{number}")
        # These two operations take any eviction for the sign of a full node.
        evicts = Feature.EVICTION in site.draw and faults.operation not in (Fault.FILL, Fault.OVERFILL)
        self.clients: list[Client] = [self._filler, *([self._pages] * evicts)]
        for database in EVICTING_DATABASE, REFUSING_DATABASE:
            if names := site.send([("SELECT", database), ("KEYS", "*")])[1]:
                site.send([("SELECT", database), ("DEL", *names)])

    @property
    def evictable_count(self) -> int:
        """The limit may have evicted so many keys."""
        return self._pages.page_count

    def symptoms(self) -> Iterator[str]:
        self._site.note(f"the limits have met {self._filler.most_jobs} jobs and {self.evictable_count} pages")
        if 0 < (byte_count := self._filler.most_jobs * JOB_BYTES) < DATABASE_LIMIT_BYTES / 2:
            yield f"the database {REFUSING_DATABASE} has refused each queue at {byte_count // KB} KB or less"
        try:
            retry(self._require_pages_within_limit)  # After a move, a node evicts in its idle time.
        except Unsettled as reason:
            yield str(reason)

    def _require_pages_within_limit(self) -> None:
        for node in self._site.running:
            names = node.pipeline([("SELECT", EVICTING_DATABASE), ("KEYS", "page:*"), ("SELECT", 0)])[1]
            figures = node.fields("INFO", "memory").get(f"memory_db{EVICTING_DATABASE}", "used_bytes=0")
            used = int(dict(each.split("=") for each in figures.split(","))["used_bytes"])
            least = 0 if Feature.TIER in self._site.draw else len(names) * PAGE_BYTES / TOLERANCE
            if used < least and Feature.COMPRESSION in self._site.draw:
                # Even random bytes shrink if the dictionary was trained on them.
                packing = node.fields("INFO", "everything")
                least -= int(packing["packed_plain_bytes"]) - int(packing["packed_bytes"])
            # A replica has no limit, and may keep values in memory that its primary has on the disk.
            is_bound = node.call("ROLE")[0] == b"master"
            if used < least or (is_bound and used > TOLERANCE * DATABASE_LIMIT_BYTES + PAGES_PER_STEP * PAGE_BYTES):
                raise Unsettled(f"{node} has {len(names)} pages of {PAGE_BYTES} bytes, and reports {figures}")


def _errors_in(reply: Any) -> list[str]:
    if isinstance(reply, list):
        return [error for each in reply for error in _errors_in(each)]
    return [reply] if isinstance(reply, Error) else []
