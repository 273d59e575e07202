"""All nodes of a cluster restart at new addresses, as containers do. They find each other before the node timeout."""

import time

import pytest

from nodes import join, wait_for_cluster
from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


@pytest.fixture
def moved(start, workers):
    """Six stopped members with new ports. No node timeout ends during a test."""
    nodes = [start("apus", "--cluster-node-timeout", 120_000, cluster=True, workers=workers) for _ in range(6)]
    join(nodes)
    for node in nodes:
        node.stop()
    for node in nodes:
        node.move()
    return nodes


def addresses(nodes):
    return [f"127.0.0.1:{node.port}" for node in nodes]


def start_with_seeds(node, seeds):
    node.options += ["--cluster-seeds", *addresses(seeds)]
    node.start()


def linked_addresses(node):
    return {line[1].partition("@")[0] for line in node.nodes().values() if line[7] == "connected"}


def wait_until_linked(nodes):
    expected = [set(addresses(nodes))] * len(nodes)
    wait_for_value(expected, lambda: [linked_addresses(node) for node in nodes], seconds=30)


@pytest.mark.parametrize("seed_count", [1, 6])
def test_nodes_that_start_one_after_another_find_all_others(moved, seed_count):
    """The first node reaches the others before they would ask their seeds."""
    for node in moved:
        start_with_seeds(node, moved[:seed_count])
        time.sleep(0.3)

    wait_until_linked(moved)


def test_groups_that_have_found_only_each_other_keep_asking_their_seeds(moved):
    """This happens if the names of the seeds get their new addresses at different times."""
    groups = moved[:3], moved[3:]
    for group in groups:
        for node in group:
            start_with_seeds(node, group)
    for group in groups:
        wait_until_linked(group)

    for node in moved:
        assert node.call("CONFIG", "SET", "cluster-seeds", " ".join(addresses(moved))) == "OK"

    wait_until_linked(moved)
    wait_for(lambda: all(node.info()["cluster_state"] == "ok" for node in moved))


def test_a_group_that_looks_for_its_members_takes_in_no_other_node(start, moved):
    group, stranger = moved[:2], start("apus", cluster=True)
    for node in group:
        start_with_seeds(node, group)
    wait_until_linked(group)

    for node in group:
        assert node.call("CONFIG", "SET", "cluster-seeds", " ".join(addresses([stranger, moved[2]]))) == "OK"
    moved[2].start()

    wait_until_linked(moved[:3])
    assert len(stranger.nodes()) == 1 and all(stranger.id not in node.nodes() for node in group)
    assert [node.info()["cluster_meet_refusals"] for node in group] == ["0", "0"]


def test_the_old_address_that_a_starting_member_names_replaces_no_newer_one(start):
    nodes = [start("apus", "--cluster-node-timeout", 120_000, cluster=True) for _ in range(3)]
    join(nodes)
    informed, outdated, mover = nodes
    name = mover.id
    outdated.stop()
    mover.stop()
    mover.move()
    mover.start()
    wait_until_linked([informed, mover])
    mover.pause()
    informed.restart()
    time.sleep(3)

    outdated.start()
    time.sleep(2)

    assert informed.nodes()[name][1].startswith(f"127.0.0.1:{mover.port}@")
    mover.resume()
    wait_until_linked(nodes)


def test_seeds_that_were_reset_stay_without_an_address(start):
    primary, *others = nodes = [start("apus", "--cluster-node-timeout", 1000, cluster=True) for _ in range(4)]
    primary.add_slots(0, 16383)
    for node in others:
        primary.meet(node)
    wait_for_cluster(nodes)
    primary.call("CONFIG", "SET", "cluster-seeds", " ".join(addresses(nodes)))

    assert [node.call("CLUSTER", "RESET", "SOFT") for node in others[:2]] == ["OK", "OK"]
    primary.wait_for_log("meeting the seeds")
    time.sleep(2)

    assert primary.log().count("is unknown now") == 2 and "is now 127.0.0.1" not in primary.log()


def test_a_member_that_is_reached_keeps_its_address_if_a_seed_is_another_one_of_it(moved):
    group = asking, other = moved[:2]
    for node in group:
        start_with_seeds(node, group)
    wait_until_linked(group)
    time.sleep(0.5)

    asking.call("CONFIG", "SET", "cluster-seeds", f"127.0.0.2:{other.port} 127.0.0.1:{moved[2].port}")
    moved[2].start()

    wait_until_linked(moved[:3])
    assert "is now 127.0.0.2" not in asking.log()


def test_seeds_that_are_dead_members_get_no_second_entry(start):
    survivor, *others = nodes = [start("apus", "--cluster-node-timeout", 1000, cluster=True) for _ in range(4)]
    join(nodes)
    survivor.call("CONFIG", "SET", "cluster-seeds", " ".join(addresses(nodes)))

    for node in others[:2]:
        node.kill()
    survivor.wait_for_log("meeting the seeds")

    assert len(survivor.nodes()) == 4
