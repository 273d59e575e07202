"""Changes the leading side and back, while clients write to both sides.

Each operation ends with the source in the lead again, and with a standby that follows it.
"""

import contextlib
import itertools
import re
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any

from fleet import retry
from servers import Server, Unsettled, Violation
from settings import PORT
from swarm.checks.copies import wait_for_archive
from swarm.clients.client import Client, running
from swarm.faults import disasters
from swarm.faults.blows import holding
from swarm.faults.repairs import repair, until_done
from swarm.faults.scene import Scene
from swarm.findings import Check
from swarm.site import Site
from swarm.standby.appends import Append, late_writes, violations
from swarm.standby.state import data_of, differences, follow_again, role_of, wait_for_present
from wire import Wire

LISTS = [f"list:{number}" for number in range(12)]
WRITERS_PER_SIDE = 2
WRITES_AROUND_CHANGE = 20
#: The primaries look for the note of a promotion every five seconds (docs/standby.md), and need a moment to read it.
FENCE_SECONDS = 5 + 1
#: A write is uploaded after `archive-interval` and the time of the upload.
UPLOAD_SECONDS = 1 + 1


class Appender(Client):
    def __init__(self, site: Site, name: str, appends: list[Append]) -> None:
        super().__init__(site, name)
        self._appends = appends
        self._values = (f"{name}-{number}".encode() for number in itertools.count())

    def _step(self, wire: Wire) -> None:
        keys, value = self._chance.sample(LISTS, self._chance.choice([1, 3])), next(self._values)
        commands, start = [("RPUSH", key, value) for key in keys], time.time()
        reply: Any = None
        try:
            reply = wire.pipeline([("MULTI",), *commands, ("EXEC",)] if keys[1:] else commands)[-1]
        finally:
            replies = reply if isinstance(reply, list) else [reply]
            lengths = replies if all(isinstance(each, int) for each in replies) else []
            is_refused = str(reply).startswith(("READONLY", "EXECABORT"))
            self._appends.append(Append(value, keys, start, time.time(), lengths, is_refused))


def switch(scene: Scene) -> None:
    assert scene.standby
    _switch(scene, scene.site, scene.standby)
    _switch(scene, scene.standby, scene.site)


def promote(scene: Scene) -> None:
    """The source's region fails, perhaps shard by shard, or only seems to. It returns after the promotion."""
    source, standby, chance = scene.site, scene.standby, scene.chance
    assert standby
    wait_for_present(standby)
    with _appending(scene, source, standby) as (old, new):
        first = scene.shard.members if chance.random() < 0.3 else ()
        with _region_away(scene, first) if chance.random() < 0.8 else contextlib.nullcontext():
            failed_at = time.time()
            output = repair(scene, standby, chance.choice(standby.running), "promote")
            promoted_at = time.time()
            retry(partial(_require_writes, new))
        returned_at = time.time()
        source.fleet.wait_until(partial(_require_role, source, "superseded"))
        time.sleep(1)
    found = list(late_writes(old, max(promoted_at, returned_at) + FENCE_SECONDS))
    kept_until = datetime.fromisoformat(re.findall(r"up to (\S+Z)", output)[-1]).timestamp() - 0.1
    if dropped := [each for each in old if each.lengths and kept_until < each.end < failed_at - UPLOAD_SECONDS]:
        cause = "after one shard had failed first" if first else f"beginning with {dropped[0]}"
        scene.report(Check.REGIONS, f"the promotion has dropped {len(dropped)} uploaded writes, {cause}")
    kept = [each if each.end < kept_until else replace(each, lengths=()) for each in old]
    _report(scene, [*found, *violations(kept, new, _lists(standby))])

    source.wait_for_health()
    repair(scene, source, chance.choice(source.running), "standby")
    wait_for_present(source)
    _switch(scene, standby, source)


def lose_standby(scene: Scene) -> None:
    """The following side loses a shard or all nodes, and is recovered. That side may be the former source."""
    assert scene.standby
    leader, follower = scene.site, scene.standby
    if is_switched := scene.chance.random() < 0.4:
        _switch(scene, leader, follower)
        leader, follower = follower, leader
    wait_for_archive(follower)
    victims = scene.chance.choice([scene.chance.choice(follower.wait_for_health().shards).members, follower.running])
    with _appending(scene, leader, leader), holding(scene, victims) as nodes:
        scene.note(f"destroy {nodes}")
        for node in nodes:
            follower.fleet.replace_folder(node, None)
        time.sleep(1)
    if survivors := follower.running:
        for node in nodes:
            node.start()
    else:
        disasters.rebuild(follower)
    # New nodes with `standby-of` copy their source by themselves.
    if survivors or is_switched:
        disasters.recover(scene, follower, (survivors or follower.running)[0])
    with follower.gateway() as wire:
        if not str(reply := wire.call("DEL", "refused")).startswith(("READONLY", "LOADING")):
            side = f"{'recovered' if survivors else 'rebuilt'} {'former source' if is_switched else 'standby'}"
            raise Violation(f"both sides lead: a write on the {side} gets the reply {reply}")
    follow_again(follower)
    if found := differences(follower, data_of(leader).digests):
        raise Violation(f"after its recovery, {found[0]}")
    if is_switched:
        _switch(scene, leader, follower)


def _switch(scene: Scene, leader: Site, follower: Site) -> None:
    def run_tool() -> str:
        addresses = [f"{scene.chance.choice(site.running).host}:{PORT}" for site in (leader, follower)]
        scene.note(f"switch from {addresses[0]} to {addresses[1]}")
        return leader.tool.run("cluster", "switch", *addresses, "--yes", *leader.deployment.tool_options())

    for site in leader, follower:
        site.wait_for_health()
    wait_for_present(follower)
    with _appending(scene, leader, follower) as (old, new):
        until_done(scene, run_tool)
        retry(partial(_require_writes, new))
    wait_for_present(leader)
    _report(scene, [*violations(old, new, _lists(follower)), *differences(leader, data_of(follower).digests)])


@contextlib.contextmanager
def _appending(scene: Scene, *sites: Site) -> Iterator[tuple[list[Append], list[Append]]]:
    """Runs clients on two sides. Begins when the first side has taken some writes."""
    appends, name = (list[Append](), list[Append]()), f"{scene.chance.getrandbits(32):x}"
    sides = list(zip(sites, appends, strict=True)) * WRITERS_PER_SIDE
    clients = [Appender(site, f"{name}-{index}", log) for index, (site, log) in enumerate(sides)]
    with running(clients):
        retry(partial(_require_writes, appends[0]))
        yield appends
    for client in clients:
        client.disconnect()
        scene.effects.findings += client.take_findings()


@contextlib.contextmanager
def _region_away(scene: Scene, first: Sequence[Server]) -> Iterator[None]:
    """The nodes stand still. A kill could leave a shard without its data, which is a disaster of its own."""
    with holding(scene, [*first, *(node for node in scene.site.running if node not in first)]) as nodes:
        for index, node in enumerate(nodes):
            if first and index == len(first):
                time.sleep(2 * UPLOAD_SECONDS)
            scene.note(f"stop {node}")
            node.stop()
        yield
        scene.note("the region returns")
        for node in nodes:
            node.resume()


def _lists(site: Site) -> dict[str, list[bytes]]:
    return dict(zip(LISTS, site.send([("LRANGE", key, 0, -1) for key in LISTS]), strict=True))


def _report(scene: Scene, symptoms: Sequence[str]) -> None:
    if symptoms:
        scene.report(Check.REGIONS, f"{symptoms[0]} (the first of {len(symptoms)})")


def _require_role(site: Site, role: str) -> None:
    if others := {node: found for node in site.running if (found := role_of(node)) != role}:
        raise Unsettled(f"the roles are {others} instead of {role}")


def _require_writes(appends: Sequence[Append]) -> None:
    if (count := sum(bool(each.lengths) for each in appends)) < WRITES_AROUND_CHANGE:
        raise Unsettled(f"the leading side has acknowledged only {count} writes")
