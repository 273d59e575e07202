"""Changes `single-shard-databases` back and forth, while a client writes to the databases concerned."""

import contextlib
import itertools
import time

from fleet import retry
from servers import Unsettled
from swarm.clients.client import Client, running
from swarm.deployment import QUEUE_DATABASES
from swarm.faults.scene import Scene
from swarm.findings import Check
from swarm.site import Site, ask
from wire import Wire

OTHER_RULE = "5 8-14"
#: Each change spreads one of them, and puts the other on one shard. No other client uses them.
DATABASES = (5, 15)
#: The changes go on for so long, so that the disruption meets some.
LEAST_SECONDS = 2


class Visitor(Client):
    """Sets a key and removes it, so that its databases are often empty. No change may hide the key in between."""

    pause_seconds = 0.05
    moving_share = 0.2
    takes_lulls = False

    def __init__(self, site: Site) -> None:
        super().__init__(site, "changing databases")
        self._names = (f"visit:{time.monotonic_ns()}:{number}" for number in itertools.count())

    def _step(self, wire: Wire) -> None:
        database, name = self._chance.choice(DATABASES), next(self._names)
        with contextlib.suppress(Unsettled):
            ask(wire, [("SELECT", database)])
            ask(wire, [("SET", name, 1)])
            if ask(wire, [("DEL", name)]) != [1]:
                self._report(Check.WRITES, f"the acknowledged key {name} of database {database} is hidden")
            # A step with a lost reply may have left its key.
            ask(wire, [("DEL", left) for left in ask(wire, [("KEYS", "*")])[0]])


def place(scene: Scene) -> None:
    """Ends with the rule of the nodes' files, and with keys that the checks must find in all copies."""
    site, visitor = scene.site, Visitor(scene.site)

    def change(rule: str) -> None:
        with site.gateway() as wire:
            ask(wire, [("CONFIG", "SET", "single-shard-databases", rule)])
        scene.note(f"the single-shard databases are {rule}")

    with running([visitor]):
        scene.cue()
        end = time.monotonic() + LEAST_SECONDS
        while time.monotonic() < end:
            retry(lambda: change(OTHER_RULE))
            retry(lambda: change(QUEUE_DATABASES))
    visitor.disconnect()
    scene.effects.findings += visitor.take_findings()
    for database in DATABASES:
        site.send([("SELECT", database), *(("SET", f"placed:{number}", number) for number in range(10))])
