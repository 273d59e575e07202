"""The operations in which the autopilot replaces members that have failed."""

import contextlib
import http.client
import time
from functools import partial

from fleet import retry
from layout import require_synchronized, row_of
from servers import Server, Unsettled
from settings import HTTP_PORT, PORT
from swarm.faults.blows import holding
from swarm.faults.disruptions import require_replaced
from swarm.faults.scene import Scene
from swarm.site import Site
from worlds.world import Links


def renew_shard(scene: Scene) -> None:
    """Replaces each node by an empty one at its address. As in a rolling update, /readyz tells when to go on."""
    scene.effects.has_lost_spools = True
    with holding(scene, scene.chance.sample(scene.shard.members, len(scene.shard.members))) as nodes:
        for node in nodes:
            scene.note(f"replace {node} by an empty node")
            scene.site.fleet.replace_folder(node, None)
            node.start()
            scene.site.fleet.wait_until(partial(_require_ready, scene.site, node))


def forget(scene: Scene) -> None:
    """A replica returns after the autopilot has forgotten it. Then the true replicas lag, and the primary dies."""
    fleet, primary, node = scene.site.fleet, scene.shard.primary, scene.chance.choice(scene.shard.replicas)

    def require_forgotten() -> None:
        if knowing := [each for each in fleet.running if row_of(node.identifier, each)]:
            raise Unsettled(f"{knowing} still know {node}")

    def replicas() -> list[Server]:
        table = primary.call("CLUSTER", "REPLICAS", primary.identifier)
        found = [each for each in fleet.running if any(f" {each.host}:".encode() in line for line in table)]
        if len(found) < len(scene.shard.replicas):
            raise Unsettled(f"{primary} has only the replicas {found}")
        require_synchronized(primary, found)
        return found

    with holding(scene, [node, primary]):
        node.kill()
        spare = fleet.start_empty()
        scene.note(f"kill {node}, and start the spare {spare}")
        fleet.wait_until(partial(spare.call, "PING"))
        with fleet.configured({"cluster-autopilot-replace-after": 2}):
            fleet.wait_until(require_forgotten)
        hosts = [each.host for each in fleet.wait_until(replicas)]
        scene.note(f"start the forgotten {node}")
        node.start()
        time.sleep(1.5)
        scene.note(f"hold back the changes of {primary}, and kill it")
        with scene.site.world.dropping([Links([primary.host], hosts, PORT)]):
            time.sleep(0.5)
            primary.kill()
            # The kernel still has the changes, and would deliver them.
            retry(partial(require_replaced, primary, scene.partner.primary))
        primary.start()


def _require_ready(site: Site, node: Server) -> None:
    context, address = site.deployment.tls, f"{node.host}:{HTTP_PORT}"
    connection = (
        http.client.HTTPSConnection(address, timeout=5, context=context)
        if context
        else http.client.HTTPConnection(address, timeout=5)
    )
    with contextlib.closing(connection):
        try:
            connection.request("GET", "/readyz")
            status = connection.getresponse().status
        except (OSError, http.client.HTTPException) as error:
            raise Unsettled(f"the HTTP port of {node} does not answer: {error!r}") from error
    if status != http.HTTPStatus.OK:
        raise Unsettled(f"{node} answers /readyz with {status}")
