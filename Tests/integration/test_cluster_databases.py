"""Several databases in a cluster (`cluster-databases`), and CLUSTERSCAN. Valkey gives the expected replies."""

import pytest

from nodes import join
from wire import Error, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
OPTIONS = ("--cluster-databases", 4, "--hash-seed", "secret", "--cluster-node-timeout", 15000)


@pytest.fixture(scope="module")
def clusters(lasting, workers):
    """Two nodes of Apus, and two of Valkey. The first node of each has the slots of the tags b, c and f."""
    pairs = [[lasting(kind, *OPTIONS, cluster=True, workers=workers) for _ in range(2)] for kind in ("apus", "valkey")]
    for pair in pairs:
        join(pair)
    return pairs


@pytest.fixture(autouse=True)
def empty(clusters):
    for node in sum(clusters, []):
        node.call("FLUSHALL")


def run(node, script):
    with node.wire() as wire:
        return [wire.call(*line.split()) for line in script.split(";")]


def assert_same(clusters, script):
    """Runs commands on the first node of each cluster. OTHER stands for the id of the second."""
    def replies(first, second):
        found = run(first, script.replace("OTHER", second.id))
        return [reply.replace(str(second.port), "") if isinstance(reply, Error) else reply for reply in found]

    for line, ours, theirs in zip(script.split(";"), *(replies(*pair) for pair in clusters)):
        assert ours == theirs, line


def test_databases_are_separate(clusters):
    assert_same(clusters, """
        SELECT 4; SELECT 1; SET b 1; SET a 1; COPY b {b}2 DB 2; COPY b b DB 4; MOVE b 4; MOVE b 3; GET b; SWAPDB 0 1;
        CLUSTER COUNTKEYSINSLOT 3300; SELECT 2; CLUSTER COUNTKEYSINSLOT 3300; CLUSTER GETKEYSINSLOT 3300 9; SELECT 0;
        CLUSTER SLOT-STATS SLOTSRANGE 3300 3300; CLUSTER SETSLOT 3300 NODE OTHER; CLUSTER FLUSHSLOT 3300; SELECT 3; DBSIZE
    """)


def test_keys_of_a_moving_slot_are_found_in_their_database(clusters):
    assert_same(clusters, """
        SELECT 1; MSET b 1 {b}2 2; CLUSTER SETSLOT 3300 MIGRATING OTHER; GET b; MOVE b 2; COPY b {b}2 DB 2; COPY b {b}2;
        SELECT 0; GET b; MULTI; SELECT 1; GET b; EXEC; CLUSTER SETSLOT 3300 STABLE
    """)


def test_cursors_and_errors_of_a_scan(clusters):
    calls = """
        0; 0 SLOT 5; 0 SLOT 16383; 0 SLOT 16384; 0 SLOT 1 SLOT 1; 0 COUNT 0; 0 COUNT x; 0 TYPE x; 0 MATCH; 0 MATCH {a}*;
        0 MATCH a; 0 MATCH *{a}; 0 MATCH {}*; 0 MATCH {a}* SLOT 1; 0-{b}-0 MATCH {a}*; 0-{c}-0 MATCH {b}*; 0-{a}-0; 0-{b}-0; 0-{b}-0 TYPE set;
        0-{b}-0 SLOT 3300; 0-{b}-0 SLOT 1; 0-{b}-x; 0-{b}-; {b}; other-{b}-77; 0-{b}-18446744073709551616
    """
    assert_same(clusters, "SET b 1; SADD c 1")
    for call in calls.split(";"):
        # The cursor 0 is routed like a key, to the second node.
        assert_same([pair[::-1] for pair in clusters] if call.split()[0] == "0" else clusters, "CLUSTERSCAN " + call)


def test_a_script_can_scan_beyond_the_slot_of_its_key(clusters):
    assert_same(clusters, "SET b 1; SET c 1; EVAL return(redis.call('CLUSTERSCAN','0-{b}-0')) 1 b")


def test_the_rights_of_a_user_cover_all_databases(start):
    node = start("apus", "--cluster-databases", 1024, "--databases", 1, cluster=True)
    node.call("ACL", "SETUSER", "guest", "on", "nopass", "~*", "+@all", "db=0")

    replies = run(node, "AUTH guest x; SELECT 1023; MOVE b 20; COPY b b DB 20; FLUSHALL")

    assert [reply.split()[0] for reply in replies] == ["OK"] + 4 * ["NOPERM"]


def test_a_scan_finds_all_keys_of_all_nodes(clusters):
    keys = {f"{tag}{number}".encode() for number in range(200) for tag in ("", "{a}", "{b}")}
    found, cursor, fingerprints = [], b"0", set()
    with clusters[0][0].wire() as first, clusters[0][1].wire() as second:
        for wire in (first, second):
            wire.pipeline([["SELECT", 2], *(["SET", key, 1] for key in keys)])
        while cursor != b"0" or not found:
            reply = first.call("CLUSTERSCAN", cursor)
            cursor, some = second.call("CLUSTERSCAN", cursor) if isinstance(reply, Error) else reply
            found += some
            fingerprints.add(cursor.split(b"-")[0])

        [fingerprint] = fingerprints - {b"0"}  # Both nodes have the same seed.
        assert len(first.call("CLUSTERSCAN", fingerprint + b"-{b}-%d" % (2**64 - 1), "COUNT", 2**63 - 1)) == 2
    assert set(found) == keys


def test_a_slot_moves_with_all_databases(clusters):
    source, target = clusters[0]
    run(source, "SET f 0; SELECT 3; SET f 3; CONFIG SET rdb-key-save-delay 200000")

    assert source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3168, 3168, "NODE", target.id) == "OK"
    counts = {1: 0, 2: 0}

    def has_moved():
        for database in counts:
            if isinstance(run(source, f"SELECT {database}; INCR f")[1], Error):
                return True
            counts[database] += 1

    wait_for(has_moved, 30)
    wait_for_value(["OK", 1], lambda: run(target, "SELECT 3; DBSIZE"))
    assert [run(target, f"SELECT {database}; INCRBY f 0")[1] for database in range(4)] == [0, counts[1], counts[2], 3]
    wait_for_value({}, lambda: source.client().info("keyspace"))
