"""An operator can cut a command out of an append-only file, and keeps all others."""

import pytest

from archives import apus
from wire import command

pytestmark = pytest.mark.apus_only


@pytest.mark.parametrize("is_last_block", [True, False])
def test_the_error_names_the_tool_that_accepts_the_file(start, is_last_block):
    node = start("apus", "--appendonly", "yes", "--appendfsync", "always")
    with node.wire() as wire:
        wire.pipeline([("SET", "a", 1), ("DEL", "a"), ("SET", "b", 2)])
        if not is_last_block:
            wire.call("SET", "b", 2)
    node.kill()
    [path] = node.folder.glob("*/*.incr.aof")
    path.write_bytes(path.read_bytes().replace(command("DEL", "a"), b""))

    assert node.launch().wait() == 1
    apus(*node.log().split("keep them with: apus ")[1].splitlines()[0].split())
    assert node.start().call("MGET", "a", "b") == [b"1", b"2"]
