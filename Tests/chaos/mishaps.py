"""The faults for a cluster with the autopilot: nodes return with other files, or a majority or memory is missing.

Each fault is a generator that yields whenever it waits, so that one thread can interleave two of them. The part before
its first `yield` prepares it, while the cluster is healthy and the autopilot is idle.

Each fault leaves one true copy of every acknowledged write, and a majority of the voters. For that, two faults never
share a shard, and only one of them may take a primary away.
"""

import contextlib
import http.client
import itertools
import random
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from cluster import require_no_migration, require_synchronized
from fleet import Fleet, FleetLayout, Shard
from network import Network
from servers import Server, Unsettled, Violation
from settings import HTTP_PORT, PORT, REPLACE_AFTER_SECONDS, VALIDITY_SECONDS
from workload import slot_of

Steps = Iterator[None]

MINORITY_SECONDS = VALIDITY_SECONDS + 2
#: A full node has this much room for the lists, and the slot that is sent to it is three times as large.
ROOM_BYTES = 4 << 20
BALLAST_KEYS = 200


@dataclass(frozen=True)
class Scene:
    """The state that the faults of one round share."""

    fleet: Fleet
    layout: FleetLayout
    #: The shard whose nodes are drained in this round.
    drained: Shard | None
    network: Network
    chance: random.Random
    note: Callable[[str], None]
    recovery_seconds: float

    def until(self, goal: str, condition: Callable[[], object]) -> Steps:
        """Waits until `condition` neither returns False nor raises Unsettled."""
        # The other fault of the round may take the majority away meanwhile.
        seconds = self.recovery_seconds + MINORITY_SECONDS
        deadline, reason = time.monotonic() + seconds, ""
        while time.monotonic() < deadline:
            try:
                if condition() is not False:
                    return self.note(goal)
            except Unsettled as error:
                reason = f": {error}"
            yield
        raise Violation(f"after {seconds:g} s, it is not true that {goal}{reason}")

    def kill(self, node: Server) -> None:
        self.note(f"kill {node}")
        node.kill()

    def start(self, node: Server, files: str) -> None:
        self.note(f"start {node} with {files}")
        node.start()

    def replace_primary(self, primary: Server) -> Steps:
        """Waits until the cluster has replaced a killed primary, which then returns with its own files."""
        yield from self.until(f"{primary} is replaced", lambda: all(self._has_replaced(primary)))
        self.start(primary, "its files")

    def _has_replaced(self, primary: Server) -> Iterator[bool]:
        for node in self.fleet.running:
            yield not row_of(primary.identifier, node)[8:]


@dataclass(frozen=True)
class Target:
    shard: Shard
    #: A further shard that no other fault uses; None if this fault must leave all primaries running.
    helper: Shard | None

    @property
    def includes_primary(self) -> bool:
        return self.helper is not None


def pause(seconds: float) -> Steps:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        yield


def row_of(identifier: str, node: Server) -> list[str]:
    """Returns the words of a line in the node's CLUSTER NODES; none if it does not know this id."""
    lines = node.call("CLUSTER", "NODES").decode().splitlines()
    return next((line.split() for line in lines if line.startswith(identifier)), [])


def is_ready(node: Server) -> bool:
    with contextlib.closing(http.client.HTTPConnection(node.host, HTTP_PORT, timeout=5)) as connection:
        try:
            connection.request("GET", "/readyz")
            return connection.getresponse().status == http.HTTPStatus.OK
        except (OSError, http.client.HTTPException):
            return False


def empty(scene: Scene, target: Target) -> Steps:
    """Replaces nodes by empty ones at the same addresses. As in a rolling update, /readyz tells when to go on."""
    nodes = list(target.shard.members if target.includes_primary else target.shard.replicas)
    scene.chance.shuffle(nodes)
    yield
    for node in nodes:
        scene.fleet.replace_folder(node, None)
        scene.start(node, "an empty folder")
        yield from scene.until(f"{node} is ready", partial(is_ready, node))


def older(scene: Scene, target: Target) -> Steps:
    """Restores an older copy of a node's folder. A primary may have been a spare or a replica then."""
    shard = target.shard
    is_promoted = target.includes_primary and shard is not scene.drained and scene.chance.random() < 0.6
    node = shard.primary if target.includes_primary and not is_promoted else scene.chance.choice(shard.replicas)
    scene.fleet.copy_folder(node)
    copy = scene.chance.choice(scene.fleet.copies_of(node))
    yield
    if is_promoted:
        yield from promote(scene, node, shard)
    yield from pause(0.5)
    scene.fleet.replace_folder(node, copy)
    scene.start(node, f"the older folder {copy}")


def promote(scene: Scene, node: Server, shard: Shard) -> Steps:
    next_attempt = 0.0

    def has_taken_over() -> None:
        nonlocal next_attempt
        # A migration can cancel a failover.
        if node.call("ROLE")[0] != b"master" and time.monotonic() >= next_attempt:
            next_attempt = time.monotonic() + 3
            node.call("CLUSTER", "FAILOVER")
        require_synchronized(node, [member for member in shard.members if member is not node])

    yield from scene.until(f"{node} has replaced {shard.primary} by CLUSTER FAILOVER", has_taken_over)


def forgotten(scene: Scene, target: Target) -> Steps:
    """A replica returns after the autopilot has forgotten it. Then the true replicas lag, and the primary dies."""
    fleet, primary, node = scene.fleet, target.shard.primary, scene.chance.choice(target.shard.replicas)
    yield
    scene.kill(node)
    scene.note(f"start the spare {fleet.add()}")

    def is_forgotten() -> bool:
        # A node that has restarted has the former setting.
        fleet.configure_all("cluster-autopilot-replace-after", 2)
        return not any(row_of(node.identifier, each) for each in fleet.running)

    yield from scene.until(f"{node} is forgotten", is_forgotten)
    fleet.configure_all("cluster-autopilot-replace-after", REPLACE_AFTER_SECONDS)
    if not target.includes_primary or scene.drained:  # A drain may dissolve any shard that lacks a node.
        return scene.start(node, "its files")

    def replicas() -> list[Server]:
        table = primary.call("CLUSTER", "REPLICAS", primary.identifier)
        return [each for each in fleet.running if any(f" {each.host}:".encode() in line for line in table)]

    def is_complete() -> bool:
        require_synchronized(primary, found := replicas())
        return len(found) >= len(target.shard.replicas)

    yield from scene.until(f"{primary} has all its replicas again", is_complete)
    hosts = ", ".join(replica.host for replica in replicas())
    scene.start(node, "its files")
    yield from pause(1.5)
    lag = [f"ip saddr {primary.host} ip daddr {{ {hosts} }} tcp sport {PORT}"]
    scene.note(f"hold back the changes of {primary} for {hosts}")
    scene.network.drop(lag)
    yield from pause(0.5)
    scene.kill(primary)
    # The kernel still has the changes, and would deliver them.
    yield from scene.replace_primary(primary)
    scene.network.deliver(lag)


def clone(scene: Scene, target: Target) -> Steps:
    """Starts copies of the folders of a shard at other addresses, while the originals run."""
    fleet = scene.fleet
    nodes = scene.chance.choice([target.shard.members, target.shard.members, (target.shard.primary,)])
    for node in nodes:
        fleet.replace_folder(fleet.clones[node], fleet.copy_folder(node))
    yield
    for node in nodes:
        scene.start(fleet.clones[node], f"a copy of the folder of {node}")
    for _ in pause(4):
        for node, original in itertools.product(fleet.running, nodes):
            with contextlib.suppress(Unsettled):
                if f" {fleet.clones[original].host}:" in " ".join(row_of(original.identifier, node)):
                    raise Violation(f"{node} takes {fleet.clones[original]} for {original}, which still runs")
        yield from pause(0.3)
    for node in nodes:
        scene.kill(fleet.clones[node])


def minority(scene: Scene, target: Target) -> Steps:
    """A primary dies while another one stands still, until the replicas' last contact is too old for Redis."""
    assert target.helper
    dead, slow = target.shard.primary, target.helper.primary
    yield
    scene.note(f"stop {slow}")
    slow.send_signal(signal.SIGSTOP)
    scene.kill(dead)
    yield from pause(MINORITY_SECONDS)
    scene.note(f"continue {slow}")
    slow.send_signal(signal.SIGCONT)
    yield from scene.replace_primary(dead)


def full(scene: Scene, target: Target) -> Steps:
    """An administrator, and perhaps a drain, sends a slot to a node that evicts keys and has no room for it."""
    node = target.shard.primary
    others = [each for each in scene.layout.shards if each != target.shard]
    source = (scene.drained or scene.chance.choice(others)).primary
    tag = next(tag for number in itertools.count() if scene.layout.owner(slot_of(tag := f"{{b{number}}}")) is source)
    keys = [f"{tag}{number}" for number in range(BALLAST_KEYS)]
    source.pipeline([("SETRANGE", key, 3 * ROOM_BYTES // BALLAST_KEYS, "x") for key in keys])
    source.pipeline([("EXPIRE", key, 15) for key in keys])
    limit = int(node.fields("INFO", "memory")["used_memory"]) + ROOM_BYTES
    node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", limit)
    scene.note(f"{node} is nearly full, and {source} has the large slot {slot_of(tag)}")
    yield
    try:
        reply = source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *[slot_of(tag)] * 2, "NODE", node.identifier)
    except Unsettled as refusal:
        reply = refusal
    scene.note(f"CLUSTER MIGRATESLOTS of that slot to {node}: {reply}")
    yield from pause(3)
    yield from scene.until(f"{node} has no running migration", lambda: require_no_migration(node))
    node.call("CONFIG", "SET", "maxmemory", 0)
    if count := int(node.fields("INFO", "stats")["evicted_keys"]):
        raise Violation(f"{node} has evicted {count} keys for a migration")


KINDS: dict[str, Callable[[Scene, Target], Steps]] = {
    kind.__name__: kind for kind in (empty, older, forgotten, clone, minority, full)
}


def prepare(scene: Scene, kinds: Sequence[str]) -> list[Steps]:
    """Gives each of one or two faults its shards, and prepares it. Only the first may be `minority`."""
    shards = scene.chance.sample(scene.layout.shards, len(scene.layout.shards))
    faults = []
    for place, kind in enumerate(kinds):
        # The roles in a drained shard change, and its nodes leave. Only some faults can follow that.
        may_leave = place == 0 and kind in ("empty", "older", "minority")
        shard = next(each for each in shards if may_leave or each is not scene.drained)
        shards.remove(shard)
        helper = None if place else next((each for each in shards if each is scene.drained), shards[0])
        if helper:
            shards.remove(helper)
        faults.append(KINDS[kind](scene, Target(shard, helper)))
        next(faults[-1])
    return faults
