"""Chooses the victim of each disruption, and has those that hit several nodes or the store.

A disruption destroys the data of at most one node, which the write quorum covers. It has ended when it returns.
"""

import contextlib
import time
from collections.abc import Callable
from functools import partial

from fleet import retry
from layout import row_of
from servers import Server, Unsettled
from settings import NODE_TIMEOUT_SECONDS, PORT
from swarm.catalog import Fault, Feature
from swarm.faults import blows, files, sickness
from swarm.faults.blows import Blow, holding, last, strike
from swarm.faults.scene import Scene
from worlds.world import Links

#: Longer than the time after which shards ask for a missing decision of a transaction.
LONG_REFUSAL_SECONDS = 1.8
#: Each client writes to each shard within this time.
LAG_SECONDS = 1.5


def hang(scene: Scene) -> None:
    """All nodes of the shard stand still, so that no failover helps those who wait for it."""
    with holding(scene, scene.shard.members) as nodes:
        scene.note(f"stop {nodes}")
        for node in nodes:
            node.stop()
        last(scene)
        for node in nodes:
            node.resume()


def kill_primaries(scene: Scene) -> None:
    """Two or all primaries restart together, so no majority is left to elect a replica."""
    with holding(scene, scene.chance.sample(scene.layout.primaries, scene.chance.choice([2, 2, 3]))) as nodes:
        scene.note(f"kill {nodes}")
        for node in nodes:
            node.kill()
        last(scene)
        for node in nodes:
            node.start()


def blackout(scene: Scene) -> None:
    """The shard or the whole cluster loses power, and the machines return one after the other."""
    victims = scene.chance.choice([scene.shard.members, scene.site.running])
    with holding(scene, scene.chance.sample(victims, len(victims))) as nodes, contextlib.ExitStack() as returns:
        scene.note(f"cut the power of {nodes}")
        for node in nodes:
            returns.enter_context(blows.without_power(scene, node))
            returns.callback(time.sleep, scene.log_uniform(0.01, 2))


def minority(scene: Scene) -> None:
    """A primary dies while another one stands still, until the replicas' last contact is too old for Redis's rule."""
    fleet, dead, slow = scene.site.fleet, scene.shard.primary, scene.partner.primary
    with holding(scene, [dead, slow]) as nodes:
        if len(nodes) < 2:
            return
        # The limit is now one ping period and one node timeout.
        settings = {"cluster-replica-validity-factor": 1, "repl-ping-replica-period": 1}
        with fleet.configured(settings):
            scene.note(f"stop {slow}, and kill {dead}")
            slow.stop()
            dead.kill()
            time.sleep(2 * NODE_TIMEOUT_SECONDS)
            slow.resume()
            # After a second fault in the shard, the election may wait for the dead node.
            retry(lambda: None if scene.effects.has_second_fault else require_replaced(dead, slow))
        dead.start()


def lag_and_kill(scene: Scene) -> None:
    """The last changes of a primary reach no replica before it dies. So each write that needs no quorum is lost."""
    with holding(scene, [scene.shard.primary]) as nodes:
        for primary in nodes:
            scene.note(f"hold back the changes of {primary}, and kill it")
            with scene.site.world.dropping([Links([primary.host], [each.host for each in scene.shard.replicas], PORT)]):
                time.sleep(LAG_SECONDS)
                primary.kill()
                # The kernel would still deliver the changes. After another fault, the election may wait for the node.
                with contextlib.suppress(Unsettled):
                    retry(partial(require_replaced, primary, scene.partner.primary), 4 * NODE_TIMEOUT_SECONDS)
            primary.start()


def require_replaced(primary: Server, witness: Server) -> None:
    if row_of(primary.identifier, witness)[8:]:
        raise Unsettled(f"{witness} says that the dead {primary} still has its slots")


def resync(scene: Scene) -> None:
    """Closes the links of the replicas. After a new replication id, they need a full copy."""
    primary = scene.shard.primary
    scene.effects.failed_nodes.add(primary.name)
    new_history = [("DEBUG", "CHANGE-REPL-ID")] if scene.chance.random() < 0.7 else []
    scene.note(f"disconnect the replicas of {primary}{', with a new id' if new_history else ''}")
    # After a failover, the node is a replica itself, and only a new link gives it the id of its primary again.
    with contextlib.suppress(Unsettled):
        primary.pipeline([*new_history, *(("CLIENT", "KILL", "TYPE", kind) for kind in ("replica", "master"))])


def refuse(scene: Scene) -> None:
    """The shard refuses writes for moments, which begin and end between the steps of transactions."""
    draw, node = scene.site.draw, scene.shard.primary
    name, value, usual = "min-replicas-to-write", 9, 0
    if draw.features.isdisjoint({Feature.EVICTION, Feature.TIER}) and scene.chance.random() < 0.5:
        name, value, usual = "maxmemory", 1, draw.memory_bytes
        scene.effects.is_full = scene.effects.had_lower_limit = True
    scene.note(f"{node} refuses writes by {name}")
    with holding(scene, [node], silences=False) as nodes:
        for seconds in [*(scene.chance.uniform(0, 0.1) for _ in range(6)), LONG_REFUSAL_SECONDS] if nodes else ():
            retry(partial(node.call, "CONFIG", "SET", name, value))
            time.sleep(seconds)
            retry(partial(node.call, "CONFIG", "SET", name, usual))
            time.sleep(0.05)


def store_outage(scene: Scene) -> None:
    deployment = scene.site.deployment
    scene.note("the store is away")
    scene.effects.had_store_outage = True
    deployment.mount_store(False)
    last(scene)
    deployment.mount_store(True)


def _on_victim(blow: Blow, silences: bool = True) -> Callable[[Scene], None]:
    def disrupt(scene: Scene) -> None:
        shard = scene.shard
        strike(
            scene, blow, scene.chance.choice([*[shard.primary] * 3, *shard.members, scene.partner.primary]), silences
        )

    return disrupt


DISRUPTIONS: dict[Fault, Callable[[Scene], None]] = {
    Fault.KILL: _on_victim(blows.kill),
    Fault.RESTART: _on_victim(blows.restart),
    Fault.WIPE: _on_victim(files.wipe),
    Fault.LOSE_FILES: _on_victim(files.lose_files),
    Fault.OLD_FILES: _on_victim(files.old_files),
    Fault.CLONE: files.clone,
    Fault.POWER_LOSS: _on_victim(blows.power_loss),
    Fault.BLACKOUT: blackout,
    Fault.KILL_PRIMARIES: kill_primaries,
    Fault.MINORITY: minority,
    Fault.LAG_AND_KILL: lag_and_kill,
    Fault.STOP: _on_victim(blows.stop),
    Fault.HANG: hang,
    Fault.LIMP: _on_victim(sickness.limp),
    Fault.SLOW_NODE: _on_victim(blows.slow_node),
    Fault.WRONG_CLOCK: _on_victim(blows.wrong_clock, silences=False),
    Fault.PARTITION: _on_victim(blows.partition),
    Fault.DELAY: _on_victim(blows.delay),
    Fault.RESYNC: resync,
    Fault.REFUSE: refuse,
    Fault.STORE_OUTAGE: store_outage,
    Fault.SLOW_DISK: _on_victim(sickness.slow_disk, silences=False),
    Fault.HUNG_DISK: _on_victim(sickness.hung_disk, silences=False),
    Fault.FULL_DISK: _on_victim(sickness.full_disk, silences=False),
}
