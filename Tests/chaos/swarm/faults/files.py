"""Nodes that return with other files than their own: none, some, older ones, or those of a node that still runs."""

import contextlib
import time

from fleet import remove
from layout import row_of
from servers import Server, Unsettled
from swarm.catalog import Feature
from swarm.faults.blows import kill_under_load, last
from swarm.faults.scene import Scene
from swarm.findings import Check

DATA_FILES = ("appendonlydir", "dump.rdb")
SPOOL = "archive-spool"
#: The files that a node can lose apart from the others.
PARTS = (DATA_FILES, DATA_FILES, ("nodes.conf",), ("nodes.conf.shared",), (SPOOL,), ("tier",))
CLONE_SECONDS = 4


def wipe(scene: Scene, node: Server) -> None:
    """An empty node takes the address of a dead one."""
    kill_under_load(scene, node, node.kill)
    scene.site.fleet.replace_folder(node, None)
    last(scene)
    node.start()


def lose_files(scene: Scene, node: Server) -> None:
    kill_under_load(scene, node, node.kill)
    delete(scene, node, names := scene.chance.choice(PARTS))
    if SPOOL in names:
        _adopt_archive(scene, node)
    last(scene)
    node.start()


def delete(scene: Scene, node: Server, names: tuple[str, ...]) -> None:
    scene.note(f"{node} loses {' and '.join(names)}")
    remove([path for name in names if (path := node.folder / name).exists()])


def old_files(scene: Scene, node: Server) -> None:
    """The node gets an older copy of its folder. A replica may have become the primary in between."""
    copy = scene.site.fleet.copy_folder(node)
    if node in scene.shard.replicas and scene.chance.random() < 0.6:
        scene.note(f"CLUSTER FAILOVER on {node}")
        scene.may_hand_over(scene.shard.primary)
        with contextlib.suppress(Unsettled):
            node.call("CLUSTER", "FAILOVER")
    time.sleep(scene.chance.choice([0.1, 1, 3]))
    scene.note(f"{node} restarts with the older folder {copy}")
    scene.site.fleet.replace_folder(node, copy)
    _adopt_archive(scene, node)
    node.start()


def _adopt_archive(scene: Scene, node: Server) -> None:
    """A member without its own spool counts as a clone. This is the remedy of docs/archive.md."""
    if Feature.ARCHIVE in scene.site.draw:
        (node.folder / SPOOL).mkdir(exist_ok=True)
        (node.folder / SPOOL / "adopt").touch()


def clone(scene: Scene) -> None:
    """Starts copies of the folders of a shard at other addresses, while the originals run."""
    fleet, shard = scene.site.fleet, scene.shard
    originals = [node for node in scene.chance.choice([shard.members, shard.members[:1]]) if node.is_running]
    clones = {node: fleet.clone_of(node) for node in originals}
    scene.note(f"start {list(clones.values())} with copies of the folders of {originals}")
    for node, copy in clones.items():
        fleet.replace_folder(copy, fleet.copy_folder(node))
    for copy in clones.values():
        copy.start()
    time.sleep(CLONE_SECONDS)
    for node in fleet.running:
        with contextlib.suppress(Unsettled):
            for original, copy in clones.items():
                if original.is_running and f" {copy.host}:" in " ".join(row_of(original.identifier, node)):
                    scene.report(Check.OWNER, f"{node} takes {copy} for {original}, which still runs")
    for copy in clones.values():
        copy.kill()
