"""The settings of search are directives. FT.CONFIG changes the same values, and in a cluster reaches all nodes."""

from functools import partial

import pytest

from fleets import SECRET
from gateways import is_error
from tool import form
from wire import wait_for_value

pytestmark = pytest.mark.apus_only
#: Only dialect 2 has comparisons.
COMPARISON = ("FT.SEARCH", "i", "@n>=1", "NOCONTENT")


@pytest.mark.parametrize(
    ("name", "directive"),
    [
        ("DEFAULT_DIALECT", "search-default-dialect"),
        ("TIMEOUT", "search-timeout"),
        ("MAXEXPANSIONS", "search-max-expansions"),
        ("MAXPREFIXEXPANSIONS", "search-max-prefix-expansions"),
        ("MINPREFIX", "search-min-prefix"),
    ],
)
def test_both_commands_change_one_setting(server, name, directive):
    former = server.call("CONFIG", "GET", directive)[1]

    assert server.call("FT.CONFIG", "SET", name.lower(), 3) == "OK"
    assert all(is_error(server.call("FT.CONFIG", "SET", name, bad)) for bad in (-1, "many"))
    assert server.call("CONFIG", "GET", directive)[1] == b"3"
    assert server.call("CONFIG", "SET", directive, former) == "OK"
    assert server.call("FT.CONFIG", "GET", name) == [[name, former]]


def test_a_file_has_the_settings_and_queries_follow_them(start, workers):
    node = start("apus", start=False, workers=workers)
    (node.folder / "redis.conf").write_text("search-min-prefix 3\nsearch-max-prefix-expansions 9999999999\n")
    node.options.insert(0, "redis.conf")
    with node.start().wire() as wire:
        wire.pipeline([("FT.CREATE", "i", "SCHEMA", "t", "TEXT", "n", "NUMERIC"), ("HSET", "a", "t", "tern", "n", 1)])
        assert [wire.call("FT.SEARCH", "i", prefix)[0] for prefix in ("te*", "ter*")] == [0, 1]
        assert is_error(wire.call(*COMPARISON))

        replies = wire.pipeline([("MULTI",), ("FT.CONFIG", "SET", "DEFAULT_DIALECT", 2), ("EXEC",), COMPARISON])

    assert replies[2:] == [["OK"], [1, b"a"]] and node.call("CONFIG", "REWRITE") == "OK"
    assert "search-default-dialect 2" in (node.folder / "redis.conf").read_text().splitlines()


def test_a_change_reaches_all_nodes_and_outlasts_a_restart(start):
    nodes = form(start, 2, *SECRET)
    assert nodes[0].call("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC") == "OK"

    assert nodes[0].call("FT.CONFIG", "SET", "DEFAULT_DIALECT", 2) == "OK"
    assert is_error(nodes[0].call("FT.CONFIG", "SET", "DEFAULT_DIALECT", 5))
    nodes[0].call("CLUSTER", "EVERYWHERE", "CONFIG", "SET", "search-timeout", 90_000, "query-memory-limit", "1gb")

    for node in nodes:
        wait_for_value([0], partial(node.call, *COMPARISON), 60)
        wait_for_value([["TIMEOUT", b"90000"]], partial(node.call, "FT.CONFIG", "GET", "TIMEOUT"), 60)
    nodes[1].restart()
    assert nodes[1].call("CONFIG", "GET", "search-default-dialect")[1] == b"2"
