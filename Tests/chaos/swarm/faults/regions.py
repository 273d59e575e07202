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
from layout import Shard, slot_of
from servers import Server, Unsettled, Violation
from settings import PORT
from swarm.checks.copies import wait_for_archive
from swarm.clients.client import Client, running
from swarm.faults import disasters
from swarm.faults.blows import holding
from swarm.faults.repairs import accepting_costs, repair, until_done
from swarm.faults.scene import Scene
from swarm.findings import Check
from swarm.site import Site
from swarm.standby.appends import Append, late_writes, violations
from swarm.standby.state import data_of, differences, follow_again, role_of, wait_for_present
from wire import Wire

LISTS = [f"list:{number}" for number in range(12)]
WRITERS_PER_SIDE = 2
WRITES_AROUND_CHANGE = 20
STEPS_AMONG_THREE = 4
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
    assert scene.standby
    _promote(scene, scene.site, scene.standby)
    _switch(scene, scene.standby, scene.site)


def lose_standby(scene: Scene) -> None:
    """The following side loses a shard or all nodes, and is recovered. That side may be the former source."""
    assert scene.standby
    leader, follower = scene.site, scene.standby
    if is_switched := scene.chance.random() < 0.4:
        _switch(scene, leader, follower)
        leader, follower = follower, leader
    _lose(scene, follower, leader, scene.chance.choice([scene.chance.choice(follower.wait_for_health().shards), None]))
    _require_followers(leader, [follower])
    if is_switched:
        _switch(scene, leader, follower)


def three_regions(scene: Scene) -> None:
    """A third region joins. Then switches, promotions and recoveries follow in a random order."""
    assert scene.standby and scene.third
    sides, leader, chance = [scene.site, scene.standby, scene.third], scene.site, scene.chance
    scene.note("start the third region")
    scene.third.form()
    for _ in range(STEPS_AMONG_THREE):
        followers = [side for side in sides if side is not leader]
        _require_followers(leader, followers)
        other, step = chance.choice(followers), chance.choice(["switch", "promote", "promote", "lose", "lose leader"])
        scene.note(f"{step}: {leader.running[0]} leads, and the other side has {other.running[0]}")
        # Only a direct standby can take part in a switch.
        if step == "switch" and _source_of(other) == leader.deployment.archive_url:
            with _refusing(scene, [side for side in followers if side is not other]):
                _switch(scene, leader, other)
            leader = other
        elif step in ("switch", "promote"):
            with _refusing(scene, [side for side in followers if side is not other]):
                _promote(scene, leader, other)
            leader = other
        else:
            _lose(scene, other if step == "lose" else leader, leader, None)

    def follow(side: Site, source: Site) -> None:
        if _source_of(side) != source.deployment.archive_url:
            repair(scene, side, chance.choice(side.running), "standby", "--of", source.deployment.archive_url)

    _require_followers(leader, [side for side in sides if side is not leader])
    if leader is not scene.site:
        follow(scene.site, leader)
        _switch(scene, leader, scene.site)
    follow(scene.standby, scene.site)
    _require_followers(scene.site, sides[1:])
    scene.third.fleet.forget_all()


def _promote(scene: Scene, leader: Site, standby: Site) -> None:
    """The leader's region fails, perhaps shard by shard, or only seems to. It returns, and becomes a standby."""
    chance, is_direct = scene.chance, _source_of(standby) == leader.deployment.archive_url
    wait_for_present(standby)
    is_away = chance.random() < 0.8
    is_uneven = is_away and is_direct and chance.random() < 0.3
    layout = leader.wait_for_health() if is_uneven else None
    first = chance.choice(layout.shards).members if layout else ()
    first_keys = {key for key in LISTS if layout and layout.owner(slot_of(key)) in first}
    flags = [chance.choice(["--each-shard", "--force"])] if first else []
    with _appending(scene, leader, standby) as (old, new):
        # Some writes must be so old that the first shard has uploaded them.
        time.sleep(UPLOAD_SECONDS + 0.5 if first else 0)
        first_failed_at = time.time()
        with _region_away(scene, leader, first) if is_away else contextlib.nullcontext():
            failed_at = time.time()
            time.sleep(0 if is_direct else 2 * UPLOAD_SECONDS)
            output = repair(scene, standby, chance.choice(standby.running), "promote", *flags)
            promoted_at = time.time()
            retry(partial(_require_writes, new))
        returned_at = time.time()
        leader.fleet.wait_until(partial(_require_role, leader, "superseded"))
        time.sleep(1)
    lists, found = _lists(standby), list(late_writes(old, max(promoted_at, returned_at) + FENCE_SECONDS))
    kept_until = datetime.fromisoformat(re.findall(r"source up to (\S+Z)", output)[-1]).timestamp() - 0.1
    lost = [each for each in old if each.lengths and all(each.value not in lists[key] for key in each.keys)]
    # The shard that has stopped first has uploaded nothing since.
    dropped = [
        each
        for each in lost
        if each.end < (first_failed_at if first_keys & {*each.keys} else failed_at) - UPLOAD_SECONDS
    ]
    if flags != ["--force"] and dropped:
        found.append(f"the promotion has dropped {len(dropped)} uploaded writes, beginning with {dropped[0]}")
    # After the common end of the shards, a transaction may be incomplete.
    later = [] if flags == ["--each-shard"] else [replace(each, lengths=()) for each in old if each.end >= kept_until]
    found += violations([each for each in old if each.end < kept_until] + later, new, lists)

    leader.wait_for_health()
    wait_for_archive(leader)
    shown = leader.tool.run(*re.findall(r"apus (archive follow .*)", output)[-1].split())
    found += [f"a lost write is not shown: {each}" for each in lost if f'"{each.value.decode()}"' not in shown]
    _report(scene, found)
    repair(scene, leader, chance.choice(leader.running), "standby")
    wait_for_present(leader)


def _lose(scene: Scene, side: Site, leader: Site, shard: Shard | None) -> None:
    """Destroys a shard or all nodes of a side, and recovers it. The same side must lead afterwards."""
    wait_for_archive(side)
    writing = contextlib.nullcontext() if side is leader else _appending(scene, leader, leader)
    with writing, holding(scene, shard.members if shard else side.running) as nodes:
        scene.note(f"destroy {nodes}")
        for node in nodes:
            side.fleet.replace_folder(node, None)
        time.sleep(1)
    if survivors := side.running:
        for node in nodes:
            node.start()
    else:
        side.fleet.forget_all()
        side.fleet.start_all()
    with _refusing(scene, [] if side is leader else [side]):
        if not survivors:
            side.wait_for_health()
            side.shorten_node_timeout()
        disasters.recover(scene, side, (survivors or side.running)[0])


def _require_followers(leader: Site, followers: Sequence[Site]) -> None:
    """One side takes writes, and the others get all its data, if need be by the remedy of their finding."""
    leader.send([("DEL", "taken")])
    for side in sorted(followers, key=lambda side: _source_of(side) != leader.deployment.archive_url):
        with side.gateway() as wire:
            if not str(reply := wire.call("DEL", "refused")).startswith(("READONLY", "LOADING")):
                raise Violation(f"two sides lead: a write on the side of {side.running[0]} gets the reply {reply}")
        follow_again(side, leader)
        if found := differences(side, data_of(leader).digests):
            raise Violation(f"on the side of {side.running[0]}, {found[0]}")


def _source_of(side: Site) -> str:
    return side.fleet.wait_until(lambda: side.fleet.healthy_layout().owner(0).fields("INFO", "standby")).get(
        "standby_source", ""
    )


@contextlib.contextmanager
def _refusing(scene: Scene, sides: Sequence[Site]) -> Iterator[None]:
    """Checks that these sides take no write meanwhile."""
    appends = list[Append]()
    clients = [Appender(side, f"refused-{scene.chance.getrandbits(32):x}", appends) for side in sides]
    with running(clients) if clients else contextlib.nullcontext():
        yield
    for client in clients:
        client.disconnect()
    _report(scene, [f"a side that does not lead has taken a write: {each}" for each in appends if each.lengths])


def _switch(scene: Scene, leader: Site, follower: Site) -> None:
    def run_tool() -> str:
        addresses = [f"{scene.chance.choice(site.running).host}:{PORT}" for site in (leader, follower)]
        scene.note(f"switch from {addresses[0]} to {addresses[1]}")
        options = leader.deployment.tool_options()
        return accepting_costs(partial(leader.tool.run, "cluster", "switch", *addresses, "--yes", *options))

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
def _region_away(scene: Scene, site: Site, first: Sequence[Server]) -> Iterator[None]:
    """The nodes stand still. A kill could leave a shard without its data, which is a disaster of its own."""
    with holding(scene, [*first, *(node for node in site.running if node not in first)]) as nodes:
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
