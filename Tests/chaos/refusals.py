"""The faults that make one shard refuse commands, keep them waiting, or send them elsewhere. Each ends by itself."""

import contextlib
import random
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

import leaving_clients
from cluster import Cluster, Layout
from history import Anomaly, Kind
from schedule import Journal
from servers import Server, Unsettled
from settings import PORT, Settings
from workload import Lists

#: Longer than `gateway-timeout`, and than the time after which shards ask for a missing decision.
LONG_SECONDS = 1.8
#: Longer than any round.
ENDLESS_MILLISECONDS = 3_600_000
#: It makes the append-only file so large that its limit leaves room for nodes.conf and the log.
PADDING = "x" * 100_000


class Refusals:
    """Causes the fault of one round."""

    def __init__(
        self,
        cluster: Cluster,
        layout: Layout,
        lists: Sequence[Lists],
        settings: Settings,
        journal: Journal,
        chance: random.Random,
    ) -> None:
        self.anomalies: list[Anomaly] = []
        self._cluster = cluster
        self._settings = settings
        self._journal = journal
        self._chance = chance
        self._lists = {node: [each for each in lists if layout.owner(each.slot) is node] for node in layout.primaries}
        self._victim, self._other = chance.sample(layout.primaries, 2)
        self._queue = ""

    def fill_memory(self) -> None:
        self._switch_on_and_off("maxmemory")

    def demand_replicas(self) -> None:
        self._switch_on_and_off("min-replicas-to-write")

    def fill_and_free_disk(self) -> None:
        self._fill_disk()
        self._journal.note(f"the disk of {self._victim} has room again")
        self._victim.limit_files()
        self._wait_for_disk(aof_last_write_status="ok")

    def fill_disk_and_restart(self) -> None:
        self._fill_disk()
        with self._killed():
            pass

    def move_keys(self) -> None:
        """Moves a slot as `redis-cli --cluster reshard` does. Each shard keeps some of the clients' slots."""
        source = max(self._lists, key=lambda node: len(self._lists[node]))
        target = self._other if source is self._victim else self._victim
        slot = self._chance.choice(self._lists[source]).slot
        self._order(target, "CLUSTER", "SETSLOT", slot, "IMPORTING", source.identifier)
        self._order(source, "CLUSTER", "SETSLOT", slot, "MIGRATING", target.identifier)

        def move(seconds: float) -> None:
            keys = source.call("CLUSTER", "GETKEYSINSLOT", slot, 100_000)
            for key in keys:
                source.call("MIGRATE", target.host, PORT, key, 0, ENDLESS_MILLISECONDS, "REPLACE")
                time.sleep(seconds / len(keys))
            if left := source.call("CLUSTER", "GETKEYSINSLOT", slot, 5):
                raise Unsettled(f"{source} still has keys of the migrating slot: {left}")

        with contextlib.suppress(Unsettled):
            move(LONG_SECONDS)
        self._cluster.wait_until(partial(move, 0))
        for node in target, source:
            self._order(node, "CLUSTER", "SETSLOT", slot, "NODE", target.identifier)

    def stop_briefly(self) -> None:
        """After each stop, the node finds messages on several links at once."""
        for node in self._chance.choices(self._cluster.servers, k=6):
            self._journal.note(f"{node} stops for a moment")
            node.send_signal(signal.SIGSTOP)
            time.sleep(0.25)
            node.send_signal(signal.SIGCONT)
            time.sleep(0.05)

    def leave_paused_owner(self) -> None:
        self._let_clients_leave(self._paused())

    def leave_dead_owner(self) -> None:
        self._let_clients_leave(self._killed())

    def check_queue(self) -> None:
        """Call it when the round has ended, so that late commands have had time to run."""
        if self._queue:
            values = self._call(self._victim, "LRANGE", self._queue, 0, -1)
            self.anomalies += leaving_clients.check_queue(self._queue, values)

    def _switch_on_and_off(self, directive: str) -> None:
        """Short refusals begin and end between the steps of transactions."""
        for seconds in [*(self._chance.uniform(0, 0.1) for _ in range(6)), LONG_SECONDS]:
            node = self._chance.choice(self._cluster.servers)
            self._order(node, "CONFIG", "SET", directive, 1)
            time.sleep(seconds)
            self._order(node, "CONFIG", "SET", directive, 0)
            time.sleep(0.05)

    def _fill_disk(self) -> None:
        # An earlier failure has begun a rewrite, which changes the file.
        self._wait_for_disk(aof_rewrite_in_progress="0", aof_rewrite_scheduled="0")
        self._call(self._victim, "SET", f"{self._lists[self._victim][0].tag}padding", PADDING)
        manifest = self._victim.folder / "appendonlydir/appendonly.aof.manifest"
        names = [line.split()[1] for line in manifest.read_text().splitlines() if " type i" in line]
        byte_count = manifest.with_name(names[-1]).stat().st_size
        self._journal.note(f"the disk of {self._victim} fills up")
        self._victim.limit_files(byte_count + self._chance.randrange(2000))
        self._wait_for_disk(aof_last_write_status="err")
        time.sleep(LONG_SECONDS)

    def _wait_for_disk(self, **fields: str) -> None:
        def require_fields() -> None:
            if missing := fields.items() - self._victim.fields("INFO", "persistence").items():
                raise Unsettled(f"INFO of {self._victim} does not show {missing}")

        self._cluster.wait_until(require_fields)

    def _let_clients_leave(self, outage: contextlib.AbstractContextManager[None]) -> None:
        self._queue = self._cluster.wait_until(self._make_queue)
        other_shard_key = self._lists[self._other][0].tag + self._queue
        # A timeout would also end the commands.
        self._set_gateway_timeout(ENDLESS_MILLISECONDS)
        with outage:
            nodes = [node for node in self._cluster.servers if node.is_running]
            leaving_clients.send_and_leave(nodes, self._queue, other_shard_key, self._settings.recovery_seconds)
            try:
                self._cluster.wait_until(partial(leaving_clients.require_free_places, nodes))
            except Unsettled as problem:
                self.anomalies.append(Anomaly(Kind.LINGERING, time.monotonic(), str(problem)))
        self._set_gateway_timeout(self._settings.directives()["gateway-timeout"])

    def _make_queue(self) -> str:
        """Each attempt has its own key, because a failed one may still run."""
        queue = f"{self._lists[self._victim][0].tag}jobs:{time.monotonic_ns()}"
        self._victim.call("RPUSH", queue, *leaving_clients.JOBS)
        return queue

    def _set_gateway_timeout(self, milliseconds: object) -> None:
        for node in self._cluster.servers:
            self._call(node, "CONFIG", "SET", "gateway-timeout", milliseconds)

    @contextlib.contextmanager
    def _paused(self) -> Iterator[None]:
        self._order(self._victim, "CLIENT", "PAUSE", ENDLESS_MILLISECONDS, "WRITE")
        yield
        self._order(self._victim, "CLIENT", "UNPAUSE")

    @contextlib.contextmanager
    def _killed(self) -> Iterator[None]:
        self._journal.note(f"{self._victim} is killed")
        self._victim.kill()
        self._victim.wait_for_end()
        yield
        self._journal.note(f"{self._victim} starts")
        self._victim.start()
        self._cluster.wait_until(self._cluster.healthy_layout)

    def _order(self, node: Server, *words: object) -> None:
        self._journal.note(f"{node} gets {' '.join(map(str, words))}")
        self._call(node, *words)

    def _call(self, node: Server, *words: object) -> Any:
        """Repeats the command until it succeeds."""
        return self._cluster.wait_until(partial(node.call, *words))


FAULTS: dict[str, Callable[[Refusals], None]] = {
    "full-memory": Refusals.fill_memory,
    "min-replicas": Refusals.demand_replicas,
    "full-disk": Refusals.fill_and_free_disk,
    "full-disk-restart": Refusals.fill_disk_and_restart,
    "key-by-key": Refusals.move_keys,
    "short-stops": Refusals.stop_briefly,
    "paused-owner": Refusals.leave_paused_owner,
    "dead-owner": Refusals.leave_dead_owner,
}
