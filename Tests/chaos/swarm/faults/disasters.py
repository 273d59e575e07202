"""Destroys nodes under writes, runs `apus cluster recover`, and checks that only the announced writes are lost."""

import contextlib
import itertools
import math
import re
import time
from collections.abc import Iterator, Sequence
from datetime import datetime

from layout import Shard
from servers import Server, Violation
from swarm.checks.copies import wait_for_archive
from swarm.clients.client import Client, running
from swarm.faults import files
from swarm.faults.blows import holding
from swarm.faults.repairs import repair
from swarm.faults.scene import Scene
from swarm.findings import Check
from swarm.ledger import MARGIN_SECONDS
from swarm.site import Site
from wire import Wire


class Appender(Client):
    """Appends numbers to a list of one shard."""

    def __init__(self, scene: Scene, shard: Shard) -> None:
        self.key = f"{scene.layout.hash_tag(shard)}disaster"
        super().__init__(scene.site, self.key)
        self.shard = shard
        #: The Unix times of the replies.
        self.acknowledged: dict[bytes, float] = {}
        self._values = (b"%d" % number for number in itertools.count())

    def _step(self, wire: Wire) -> None:
        if isinstance(wire.call("RPUSH", self.key, value := next(self._values)), int):
            self.acknowledged[value] = time.time()


def lose_shard(scene: Scene) -> None:
    wait_for_archive(scene.site)
    with _writing(scene, scene.shard.members) as losses, running(losses.appenders):
        losses.destroy()
        losses.plans = recover(scene, scene.site, losses.survivor)


def lose_majority(scene: Scene) -> None:
    """All shards but one lose their primary, and one of them its write quorum, too."""
    others = [shard for shard in scene.layout.shards if shard != scene.shard]
    with _writing(scene, [*(shard.primary for shard in others), others[0].replicas[0]]) as losses:
        with running(losses.appenders):
            losses.destroy()
            losses.plans = recover(scene, scene.site, losses.survivor)


def lose_data(scene: Scene) -> None:
    """All nodes of the shard restart with nodes.conf, but without their data files."""
    witness = f"{scene.hash_tag()}witness"
    scene.site.send([("SET", witness, 1)])
    wait_for_archive(scene.site)
    with holding(scene, scene.shard.members) as nodes:
        for node in nodes:
            node.kill()
            files.delete(scene, node, files.DATA_FILES)
        for node in nodes:
            node.start()
    recover(scene, scene.site, scene.partner.primary)
    if scene.site.send([("DEL", witness)]) != [1]:
        raise Violation("a shard has restarted without its data, and the recovery has not brought them back")


def lose_cluster(scene: Scene) -> None:
    """No client writes to the new nodes before the recovery, which would then need `--flush`."""
    site = scene.site
    wait_for_archive(site)
    with _writing(scene, site.running) as losses:
        with running(losses.appenders):
            losses.destroy(starts_new_nodes=False)
        rebuild(site)
        losses.plans = recover(scene, site, site.running[0])


def rebuild(site: Site) -> None:
    """Lets new nodes form a cluster in place of one whose nodes are all gone."""
    site.note("form a new cluster")
    site.fleet.forget_all()
    site.form()


def recover(scene: Scene, site: Site, node: Server) -> str:
    """Returns the plans that the tool has printed."""
    time.sleep(scene.chance.uniform(6, 9))  # The tool refuses while the cluster may still heal itself.
    plans = repair(scene, site, node, "recover")
    site.wait_for_health()
    return plans


class Losses:
    """The writes around the destruction of some nodes."""

    def __init__(self, scene: Scene, victims: Sequence[Server]) -> None:
        self.appenders = [Appender(scene, shard) for shard in scene.layout.shards]
        self.plans = ""
        self._scene = scene
        self._victims = victims
        self._destroyed_at = math.inf

    @property
    def survivor(self) -> Server:
        return next(node for node in self._scene.site.running if node not in self._victims)

    def destroy(self, starts_new_nodes: bool = True) -> None:
        scene = self._scene
        time.sleep(scene.chance.uniform(1, 3))
        scene.note(f"destroy {list(self._victims)}")
        with holding(scene, self._victims) as nodes:
            for node in nodes:
                scene.site.fleet.replace_folder(node, None)
            self._destroyed_at = time.time()
            for node in nodes if starts_new_nodes else ():
                node.start()

    def symptoms(self) -> Iterator[str]:
        announced = re.findall(r"Writes after (?:about )?(\S+Z)", self.plans)
        earliest = min((datetime.fromisoformat(text).timestamp() for text in announced), default=math.inf)
        for appender in self.appenders:
            appender.disconnect()
            [values] = self._scene.site.send([("LRANGE", appender.key, 0, -1)])
            start = earliest if appender.shard.primary in self._victims else math.inf
            missing = [when for value, when in appender.acknowledged.items() if values.count(value) != 1]
            if wrong := [when for when in missing if not start - MARGIN_SECONDS < when < self._destroyed_at + 1]:
                yield f"{appender.key} has lost {len(wrong)} writes from {wrong[0]:.3f} on without an announcement"
            self._scene.site.send([("DEL", appender.key)])


@contextlib.contextmanager
def _writing(scene: Scene, victims: Sequence[Server]) -> Iterator[Losses]:
    yield (losses := Losses(scene, victims))
    for symptom in losses.symptoms():
        scene.report(Check.WRITES, symptom)
