"""The count-min sketches and search indexes of Redis 8.12, built from their descriptions."""

import random
import struct

import pytest

from gateways import is_error
from module_files import fields, module_data, module_id, module_value
from test_foreign_changes import fake, loaded, pass_on, primary, replica  # noqa: F401
from test_newest_formats import damaged, payload
from wire import wait_for_value

pytestmark = pytest.mark.apus_only


def sketch(cell_size, count):
    """One column and two rows, so that each item has this count."""
    return fields(1, 2, count, cell_size, count.to_bytes(cell_size, "little") * 2)


@pytest.mark.parametrize("cell_size", [1, 2, 4, 8])
def test_a_sketch_keeps_the_size_of_its_cells(start, cell_size):
    count = 2 ** min(8 * cell_size, 63) - 3
    node = loaded(start, module_value(b"s", "CMSk-TYPE", 1, sketch(cell_size, count))).start()
    assert node.call("CMS.INCRBY", "s", "a", 1) == [count + 1]
    node.save()

    node.restart()

    assert node.call("CMS.QUERY", "s", "a") == [count + 1]
    assert node.call("DUMP", "s").startswith(b"\7" + module_id("CMSk-TYPE", 0 if cell_size == 4 else 1))
    assert node.call("CMS.INCRBY", "s", "a", 2) == ["CMS: INCRBY overflow"]
    assert node.call("CMS.QUERY", "s", "a") == [count + (2 if cell_size == 4 else 1)]


def test_a_replica_applies_cell_sizes_and_decrements(fake, replica):  # noqa: F811
    lines = """CMS.INITBYDIM small 10 2 CELL_SIZE 1, CMS.INCRBY small a 200 a 100 a -50 a -151,
        CMS.INITBYPROB usual 0.2 0.25 cell_size 4, CMS.INCRBY usual a 7 a -2"""
    pass_on(fake, [line.split() for line in lines.split(",")], replica)
    replica.call("REPLICAOF", "NO", "ONE")
    replica.restart()

    assert [replica.call("CMS.QUERY", key, "a") for key in ("small", "usual")] == [[150], [5]]
    assert replica.call("CMS.INFO", "small")[-1] == 150
    assert replica.call("CMS.MERGE", "usual", 1, "small") == "CMS: cell size is not equal"
    assert replica.call("CMS.INCRBY", "usual", "a", -1) == "CMS: Number cannot be negative"
    assert is_error(replica.call("CMS.INITBYDIM", "new", 10, 2, "CELL_SIZE", 1), "ERR wrong number")


def test_damaged_sketches_are_refused_or_usable(server):
    chance, replies = random.Random(8), set()
    with server.wire() as wire:
        for _ in range(500):
            size = chance.choice([1, 2, 4, 8])
            value = b"\7" + module_id("CMSk-TYPE", 1) + damaged(sketch(size, 2 ** (8 * size) - 1), chance) + b"\0"
            replies.add(wire.call("RESTORE", "s", 0, payload(value), "REPLACE"))
            weights = [chance.choice([1, -(2**63), 2**63 - 1]) for _ in range(3)]
            wire.pipeline(
                [("CMS.INCRBY", "s", "a", 2**63 - 1), ("CMS.MERGE", "s", 3, "s", "s", "s", "WEIGHTS", *weights)]
            )
    assert replies == {"OK", "ERR Bad data format"}


def vector_index(version, *after_epsilon):
    graph = fields(8, 2, 1, 0, 0, 2, 0, 0, 16, 200, 10, 0.01, *after_epsilon)
    schema = fields(b"v\0", 0, 16, 0, -1) + graph + fields(b"tag\0", 0, 8, 0, -1, 6, b",")
    rule = fields(b"HASH\0", 1, b"\0", 0, 0, 0, 0, 1.0, 0, 0, -1000, 0)
    return module_data("ft_index0", version, fields(1, b"i\0", 0x8053, 2) + schema + rule)


@pytest.mark.parametrize("numbers", [(27, 1), (28, 0, 0, 1), (28, 1, 10240, 0)], ids=["8.10", "8.12", "SQ8"])
def test_an_index_with_a_graph_loads(start, numbers):
    node = loaded(start, vector_index(*numbers)).start()
    point = struct.pack("<2f", 1, 2)
    node.call("HSET", "doc", "v", point, "tag", "red")

    query = ("FT.SEARCH", "i", "@tag:{red}=>[KNN 1 @v $p]", "NOCONTENT", "PARAMS", 2, "p", point, "DIALECT", 2)
    wait_for_value([1, b"doc"], lambda: node.call(*query))


def test_a_newer_version_of_indexes_is_named(start):
    node = loaded(start, vector_index(29, 0, 0, 0)).launch()

    assert node.wait() == 1 and "version 29, and this server reads 23 to 28" in node.log()
