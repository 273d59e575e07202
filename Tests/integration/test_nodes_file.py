"""nodes.conf and its draft, a second file that holds recent changes until nodes.conf is replaced."""

import signal

import pytest

from wire import command, wait_for

pytestmark = pytest.mark.apus_only


def slot_count(node):
    return int(node.info()["cluster_slots_assigned"])


def test_a_killed_node_keeps_each_slot_that_it_has_confirmed(start):
    node = start("apus", cluster=True)
    for first in range(0, 3000, 300):
        with node.wire() as wire:
            wire.pipeline([("CLUSTER", "ADDSLOTS", slot) for slot in range(first, first + 300)])

        node.restart(signal.SIGKILL)

        assert slot_count(node) == first + 300


def test_changes_reach_nodes_conf_soon_and_at_a_shutdown(start):
    node = start("apus", cluster=True)
    file = node.folder / "nodes.conf"

    node.add_slots(0, 10)
    wait_for(lambda: " 0-10" in file.read_text())
    with node.wire() as wire:
        wire.send(command("CLUSTER", "ADDSLOTS", 11) + command("SHUTDOWN"))
        node.wait()

    assert " 0-11" in file.read_text()
    assert list(node.folder.glob("nodes.conf*")) == [file]


def test_a_draft_does_not_override_an_edited_file(start):
    node = start("apus", cluster=True)
    file = node.folder / "nodes.conf"
    edited = file.read_text().replace("connected", "connected 5")
    node.add_slots(0, 10)
    node.kill()

    file.write_text(edited)
    node.start()

    assert slot_count(node) == 1
