"""The operations that load a gateway with scripts. The ledger has their writes, so each must be whole or absent."""

import contextlib
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from servers import Server
from settings import PATIENCE_SECONDS
from swarm.clients.forms import Form
from swarm.clients.tokens import adding, keys_in, outcome_of
from swarm.faults.scene import Scene
from swarm.findings import Check
from swarm.ledger import Key, Outcome, Write
from swarm.site import Words
from wire import Closed

BURST_SIZE = 200
LONG_SCRIPT_COUNT = 6
#: A long script adds and removes so many members before each of its writes to the ledger.
DETOUR_COUNT = 4

Script = Callable[[Server], Outcome]


def burst(scene: Scene) -> None:
    """Many clients each send a short script to one gateway."""

    def short_script() -> Script:
        token, keys = _new_token(scene), scene.chance.sample(keys_in(0), 3)
        return partial(_send, scene, token, keys, [adding(key, token) for key in keys])

    _send_together(scene, [short_script() for _ in range(BURST_SIZE)])


def long_scripts(scene: Scene) -> None:
    """Each script writes to all keys. A lost or reordered call leaves a member that the ledger does not know."""
    sets = [key.name for key in keys_in(0) if b":set:" in key.name]

    def long_script() -> Script:
        token, keys, calls = _new_token(scene), keys_in(0), list[Words]()
        scene.chance.shuffle(keys)
        for key in keys:
            names, member = scene.chance.sample(sets, DETOUR_COUNT), token + b" before " + key.name
            calls += [(verb, name, member) for verb in ("SADD", "SREM") for name in names]
            calls.append(adding(key, token))
        return partial(_send, scene, token, keys, calls)

    _send_together(scene, [long_script() for _ in range(LONG_SCRIPT_COUNT)])


def _new_token(scene: Scene) -> bytes:
    return b"script-%x" % scene.chance.getrandbits(64)


def _send_together(scene: Scene, scripts: Sequence[Script]) -> None:
    node = scene.chance.choice(scene.site.running)
    scene.note(f"send {len(scripts)} scripts to {node}")
    scene.cue()
    with ThreadPoolExecutor(len(scripts)) as pool:
        count = list(pool.map(lambda script: script(node), scripts)).count(Outcome.ACKNOWLEDGED)
    scene.note(f"{count} scripts were acknowledged")
    if not count and not scene.effects.failed_nodes:
        scene.report(Check.RECOVERY, f"none of {len(scripts)} scripts has completed")


def _send(scene: Scene, token: bytes, keys: Sequence[Key], calls: Sequence[Words], node: Server) -> Outcome:
    outcome, sent = Outcome.UNKNOWN, time.time()
    with contextlib.suppress(OSError, Closed), node.connect_to_gateway(PATIENCE_SECONDS) as wire:
        try:
            outcome = outcome_of(wire.pipeline(Form.SCRIPT.wrap(calls))[0])
        except TimeoutError:
            scene.report(Check.RECOVERY, f"a script got no reply in {PATIENCE_SECONDS} s")
    scene.ledger.add(Write(token, tuple(keys), outcome, sent, time.time()))
    return outcome
