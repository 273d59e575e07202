"""Before `--flush` deletes a key, `apus cluster import` and `restore` measure the indexes and try each value."""

import random
import re
import struct

import pytest

import tool
from module_files import length, rdb_file
from search_model import pairs
from test_tool_proofs import QUICK_SYNC
from test_tool_sources import saved, send
from tool import form, run
from wire import command, wait_for

pytestmark = pytest.mark.apus_only
UNITS = {"KiB": 1 << 10, "MiB": 1 << 20}


def index_bytes(plan):
    number, unit = re.search(r"with ([\d.]+) (\w+) for indexes", plan).groups()
    return float(number) * UNITS[unit]


def limit_memory(node, room):
    node.call("CONFIG", "SET", "maxmemory", node.client().info()["used_memory"] + room)


def test_no_key_is_deleted_for_indexes_that_are_far_larger_than_their_keys(start):
    """The keys take 0.3 MB. Each of 40 indexes has its own copy of their vectors."""
    source, (node,), chance = start(), form(start, 1), random.Random(1)
    with source.wire() as wire:
        wire.pipeline([("HSET", f"v:{number}", "v", chance.randbytes(1024)) for number in range(250)])
    schema = "SKIPINITIALSCAN SCHEMA v VECTOR FLAT 6 TYPE UINT8 DIM 1024 DISTANCE_METRIC L2"
    file, values = saved(source, *[f"FT.CREATE i{number} {schema}" for number in range(40)]), tool.fill(node, 10)
    limit_memory(node, 5 << 20)

    error = run("import", file, "--node", node, "--flush", "--yes", code=1).stderr

    assert "The keys and indexes for" in error and tool.strings([node]) == values


def test_the_plan_measures_the_indexes_of_a_file(start):
    """A sample stands for the notes. The few photos count, too, and the keys without an index do not."""
    source, (node,), chance = start(), form(start, 1, "--maxmemory", "1gb"), random.Random(2)
    words = [f"word{number}" for number in range(200)]
    with source.wire() as wire:
        for prefix, count in ("note", 6000), ("other", 500):
            wire.pipeline([("HSET", f"{prefix}:{n}", "t", " ".join(chance.sample(words, 3))) for n in range(count)])
        wire.pipeline([("JSON.SET", f"photo:{n}", "$", str([n + 1] * 2000)) for n in range(30)])
    photos = "photos ON JSON PREFIX 1 photo: SCHEMA $ AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2000 DISTANCE_METRIC L2"
    file = saved(source, "FT.CREATE notes PREFIX 1 note: SCHEMA t TEXT", f"FT.CREATE {photos}")

    planned = index_bytes(run("import", file, "--node", node, "--dry-run").stdout)

    def figures():
        found = [pairs(reply) for reply in send(source, "FT.INFO notes", "FT.INFO photos")]
        is_settled = [(each["num_docs"], each["unlinked_vectors"]) for each in found] == [(6000, 0), (30, 0)]
        return is_settled and sum(float(each["total_index_memory_sz_mb"]) for each in found) * UNITS["MiB"]

    assert 0.7 < planned / wait_for(figures, 60) < 1.4


def expiring_hash(key, expiry):
    """Type 24 of Redis: the earliest expiry, the number of fields, and each field after its distance from that."""
    return b"\x18" + length(len(key)) + key + struct.pack("<q", expiry) + b"\1\1\1f" + length(len(key)) + key


@pytest.mark.parametrize("is_full", [False, True])
def test_no_key_is_deleted_for_one_value_that_the_cluster_cannot_load(start, tmp_path, is_full):
    """Redis knows the type, and loads its smallest value. It refuses a field that expires after 2 ** 48 ms."""
    nodes, file = form(start, 1, kind="redis8"), tmp_path / "dump.rdb"
    file.write_bytes(rdb_file(expiring_hash(b"a", 1 << 44), expiring_hash(b"late", 1 << 50)).replace(b"0011", b"0012"))
    values = tool.fill(nodes[0], 10)
    if is_full:
        nodes[0].call("SETRANGE", "large", 8 << 20, "x")
        limit_memory(nodes[0], -4 << 20)

    error = run("restore", file, "--node", nodes[0], "--flush", "--yes", code=1).stderr

    assert 'would refuse the keys, for example "late"' in error and tool.strings(nodes) == values


def test_a_full_cluster_tries_values_without_a_change_or_says_that_it_cannot(start):
    source, (node,) = start("apus", *QUICK_SYNC), form(start, 1)
    file = saved(source, "TDIGEST.CREATE digest", "TDIGEST.ADD digest 1", "HSET hash a 1", "SET text 1")
    node.call("SETRANGE", "large", 8 << 20, "x")
    limit_memory(node, -4 << 20)

    for origin in file, source:
        assert "could not try" not in run("import", origin, "--node", node, "--flush", "--dry-run").stdout
    assert node.call("KEYS", "*") == [b"large"]

    node.call("ACL", "SETUSER", "default", "-eval")
    output = run("import", file, "--node", node, "--flush", "--yes").stdout
    assert "could not try 2 values" in output and "Restored 3 keys" in output


def test_no_key_is_deleted_for_a_field_that_only_an_alteration_can_add(start):
    """A name like `sortable` would be an option in FT.CREATE. Only a replay accepts this weight."""
    (node,) = form(start, 1)
    source = start("apus", "--appendonly", "yes", start=False)
    lines = ["FT.CREATE notes SCHEMA a TEXT", "FT.ALTER notes SCHEMA ADD sortable TEXT WEIGHT 70000"]
    (source.folder / "appendonly.aof").write_bytes(b"".join(command(*line.split()) for line in lines))
    source.start()
    wait_for(lambda: source.call("FT._LIST") == ["notes"], 60)
    file, values = saved(source), tool.fill(node, 10)

    error = run("import", file, "--node", node, "--flush", "--yes", code=1).stderr

    assert 'would refuse the index "notes"' in error and tool.strings([node]) == values
