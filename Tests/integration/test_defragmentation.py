"""Active defragmentation frees memory while clients read and write."""

import itertools
import random
import time

import pytest

from wire import command, wait_for

pytestmark = pytest.mark.apus_only

STRINGS = 300_000
#: `fill` keeps one of every KEPT keys, and deletes the rest.
KEPT = 5
COLLECTIONS = 10
ELEMENTS = 4000
#: The test with concurrent changes continues until more than a quarter of this number of allocations have moved.
MOVED = 1000

OFF = {
    "activedefrag": "no", "active-defrag-ignore-bytes": "2mb", "active-defrag-threshold-lower": 10,
    "active-defrag-cycle-min": 10, "active-defrag-cycle-max": 25,
}


@pytest.fixture(scope="module")
def lasting_node(lasting, workers):
    return lasting("apus", "--enable-debug-command", "yes", workers=workers)


@pytest.fixture
def node(lasting_node):
    """A server without keys, with the directives in OFF."""
    lasting_node.call("FLUSHALL", "SYNC")
    for name, value in OFF.items():
        assert lasting_node.call("CONFIG", "SET", name, value) == "OK"
    lasting_node.call("CONFIG", "RESETSTAT")
    return lasting_node


def value(number):
    return b"%d " % number + b"x" * (number * 7 % 250)


def element(kind, collection, number):
    return b"%s %d of %d" % (kind, number, collection)


def send(wire, commands):
    for start in range(0, len(commands), 2000):
        part = commands[start : start + 2000]
        wire.send(b"".join(command(*words) for words in part))
        for _ in part:
            wire.read()


def fill(node):
    """Stores strings, and collections of every type that grow side by side. Then removes all but one in KEPT."""
    commands = [["SET", f"string:{number}", value(number)] for number in range(STRINGS)]
    for number in range(ELEMENTS):
        for collection in range(COLLECTIONS):
            for kind in (b"list", b"set", b"zset", b"hash", b"stream"):
                key, item = b"%s:%d" % (kind, collection), element(kind, collection, number)
                match kind:
                    case b"list":
                        commands.append(["RPUSH", key, item])
                    case b"set":
                        commands.append(["SADD", key, item])
                    case b"zset":
                        commands.append(["ZADD", key, number, item])
                    case b"hash":
                        commands.append(["HSET", key, item, number])
                    case b"stream":
                        commands.append(["XADD", key, f"{number + 1}-0", "item", item])
    commands += [["DEL", f"string:{number}"] for number in range(STRINGS) if number % KEPT]
    commands += [
        ["DEL", f"{kind}:{collection}"]
        for kind in ("list", "set", "zset", "hash", "stream") for collection in range(COLLECTIONS) if collection % KEPT
    ]
    with node.wire(timeout=60) as wire:
        send(wire, commands)


def a_read(draw):
    """Returns a random command that reads a remaining value, and the expected reply."""
    number, collection = draw.randrange(ELEMENTS), draw.randrange(0, COLLECTIONS, KEPT)
    match draw.randrange(10):
        case 0:
            return ["LINDEX", f"list:{collection}", number], element(b"list", collection, number)
        case 1:
            return ["SISMEMBER", f"set:{collection}", element(b"set", collection, number)], 1
        case 2:
            return ["ZRANK", f"zset:{collection}", element(b"zset", collection, number)], number
        case 3:
            return ["HGET", f"hash:{collection}", element(b"hash", collection, number)], b"%d" % number
        case 4:
            entry = [[b"%d-0" % (number + 1), [b"item", element(b"stream", collection, number)]]]
            return ["XRANGE", f"stream:{collection}", f"{number + 1}", f"{number + 1}"], entry
        case _:
            string = draw.randrange(0, STRINGS, KEPT)
            return ["GET", f"string:{string}"], value(string)


def memory(node):
    return node.client().info("memory")


def stats(node):
    return {name: count for name, count in node.client().info("stats").items() if "active_defrag" in name}


def test_empty_chunks_return_to_the_kernel_without_defragmentation(start, workers):
    """The deleted values take less than the eighth of its memory that a busy partition keeps for later requests."""
    node = start("apus", workers=workers)
    with node.wire() as wire:
        send(wire, [["SET", f"lasting:{number}", b"x" * 4000] for number in range(20_000)])
        send(wire, [["SET", f"passing:{number}", b"x" * 400] for number in range(20_000)])
        full = memory(node)["used_memory_rss"]
        send(wire, [["DEL", f"passing:{number}"] for number in range(20_000)])

    wait_for(lambda: memory(node)["used_memory_rss"] < full - (5 << 20), 30, what="pages were returned")


@pytest.mark.slow
def test_values_are_moved_while_clients_read_them(node, workers):
    fill(node)
    wait_for(lambda: memory(node)["lazyfree_pending_objects"] == 0, what="nothing is left to be freed")
    before, digest = memory(node), node.call("DEBUG", "DIGEST", "WITHTIMES")
    assert before["allocator_frag_ratio"] > 1.5
    draw = random.Random(4711)

    assert node.call("CONFIG", "SET", "activedefrag", "yes") == "OK"
    with node.wire() as wire:
        limit, ran = time.monotonic() + 60, False
        while not ran or memory(node)["active_defrag_running"]:
            for _ in range(300):
                words, expected = a_read(draw)
                assert wire.call(*words) == expected
            ran = ran or memory(node)["active_defrag_running"] > 0
            assert time.monotonic() < limit, f"defragmentation has not ended: {memory(node)}"

    wait_for(lambda: memory(node)["used_memory_rss"] < before["used_memory_rss"] * 3 / 4, what="pages were returned")
    after, moved = memory(node), stats(node)
    # Each partition keeps a chunk for each size class in use. With more workers, there are more partitions.
    # Two workers keep 4.8 to 5.4 MB, depending on the random seed that spreads the keys.
    assert after["allocator_frag_ratio"] < 1.2 or after["allocator_frag_bytes"] < workers * 3 << 20, after
    assert after["allocator_frag_bytes"] < before["allocator_frag_bytes"] / 3
    assert moved["active_defrag_hits"] > 10_000 and moved["active_defrag_key_hits"] > 10_000
    assert moved["total_active_defrag_time"] > 0 and moved["current_active_defrag_time"] == 0
    assert node.call("DEBUG", "DIGEST", "WITHTIMES") == digest


@pytest.mark.slow
def test_values_can_be_changed_while_they_are_moved(node, workers):
    """The same changes give the same data with and without defragmentation."""
    node.call("CONFIG", "SET", "active-defrag-threshold-lower", 0)
    node.call("CONFIG", "SET", "active-defrag-ignore-bytes", 1)
    node.call("CONFIG", "SET", "active-defrag-cycle-min", 50)
    node.call("CONFIG", "SET", "active-defrag-cycle-max", 50)

    node.call("CONFIG", "SET", "activedefrag", "yes")
    limit, turns = time.monotonic() + 60, 0
    with node.wire(timeout=60) as wire:
        for changes in batches_of_changes(workers):
            send(wire, changes)
            turns += 1
            if turns >= 60 and stats(node)["active_defrag_hits"] > MOVED / 4:
                break
            assert time.monotonic() < limit, f"too little was moved in {turns} turns: {stats(node)}"
            # The server pauses after a pass, unless a setting has changed.
            node.call("CONFIG", "SET", "active-defrag-cycle-max", 50 + turns % 2)
    digest = node.call("DEBUG", "DIGEST", "WITHTIMES")

    node.call("CONFIG", "SET", "activedefrag", "no")
    node.call("FLUSHALL", "SYNC")
    with node.wire(timeout=60) as wire:
        for changes in itertools.islice(batches_of_changes(workers), turns):
            send(wire, changes)
    assert node.call("DEBUG", "DIGEST", "WITHTIMES") == digest


def batches_of_changes(workers):
    """Yields the same endless sequence of changes each time. Strings that are removed leave gaps between the values.

    With more workers, there are more partitions. Each of them needs enough strings for gaps that are worth closing.
    """
    draw, serials, passing = random.Random(815), itertools.count(1), 20_000 * workers
    for turn in itertools.count():
        if turn % 20 == 0:
            yield [["SET", f"passing:{number}", value(number)] for number in range(passing)]
            yield [["DEL", f"passing:{number}"] for number in range(passing) if number % KEPT]
        yield [a_change(draw, next(serials)) for _ in range(2000)]


def a_change(draw, serial):
    number, name = draw.randrange(300), draw.randrange(40)
    item = b"item %d" % number + b"y" * draw.randrange(0, 200, 40)
    return draw.choice(
        [
            ["SET", f"s:{number}", item * draw.randrange(1, 9)], ["DEL", f"s:{number}"], ["APPEND", f"s:{number}", item],
            ["RPUSH", f"l:{name}", item], ["LPUSH", f"l:{name}", item], ["LPOP", f"l:{name}", number // 4 + 1],
            ["SADD", f"m:{name}", item], ["SADD", f"i:{name}", number], ["SREM", f"m:{name}", item],
            ["ZADD", f"z:{name}", number, item], ["ZREM", f"z:{name}", item], ["ZPOPMIN", f"z:{name}", number // 8 + 1],
            ["HSET", f"h:{name}", item, item], ["HDEL", f"h:{name}", item], ["HEXPIREAT", f"h:{name}", 4_000_000_000, "FIELDS", 1, item],
            ["XADD", f"x:{name}", f"{serial}-1", "f", item], ["XTRIM", f"x:{name}", "MAXLEN", 0], ["DEL", f"{draw.choice('lmizhx')}:{name}"],
            ["EXPIREAT", f"s:{number}", 4_000_000_000], ["RENAME", f"z:{name}", f"z:{(name + 1) % 40}"], ["PERSIST", f"s:{number}"],
        ]
    )


@pytest.mark.slow
def test_a_pass_ends_when_defragmentation_is_switched_off(node):
    fill(node)
    node.call("CONFIG", "SET", "active-defrag-cycle-min", 1)
    node.call("CONFIG", "SET", "active-defrag-cycle-max", 1)

    node.call("CONFIG", "SET", "activedefrag", "yes")
    wait_for(lambda: memory(node)["active_defrag_running"] == 1, every=0.001, what="the pass starts")
    node.call("CONFIG", "SET", "activedefrag", "no")

    assert memory(node)["active_defrag_running"] == 0
    wait_for(lambda: stats(node)["current_active_defrag_time"] == 0, what="the pass is over")
    hits = stats(node)["active_defrag_hits"]
    time.sleep(1.5)
    assert stats(node)["active_defrag_hits"] == hits
    assert memory(node)["allocator_frag_ratio"] > 1.5

    node.call("CONFIG", "RESETSTAT")
    assert set(stats(node).values()) == {0}


@pytest.mark.slow
def test_nothing_is_moved_below_active_defrag_ignore_bytes(node):
    node.call("CONFIG", "SET", "active-defrag-ignore-bytes", "1gb")
    node.call("CONFIG", "SET", "activedefrag", "yes")
    fill(node)
    time.sleep(1.5)  # The server checks its memory once a second.
    assert set(stats(node).values()) == {0}

    node.call("CONFIG", "SET", "active-defrag-ignore-bytes", OFF["active-defrag-ignore-bytes"])

    wait_for(lambda: stats(node)["active_defrag_hits"], what="a pass starts with a lower limit")


@pytest.mark.slow
def test_memory_doctor_recommends_defragmentation(node):
    fill(node)
    wait_for(lambda: memory(node)["lazyfree_pending_objects"] == 0, what="nothing is left to be freed")

    assert "activedefrag" in node.call("MEMORY", "DOCTOR").decode()


def test_debug_mallctl_reads_values_of_the_allocator(node):
    assert node.call("DEBUG", "MALLCTL", "arenas.page") == 4096
    assert node.call("DEBUG", "MALLCTL-STR", "thread.tcache.flush", "VOID") == "OK"
    assert node.call("DEBUG", "MALLCTL", "no.such") == "ERR No such file or directory"


@pytest.mark.parametrize("size", [4000, 100_000], ids=["chunks", "jemalloc"])
def test_memory_purge_returns_free_pages_at_once(start, size):
    node, keys = start("apus", "--hz", 1, "--lazyfree-lazy-user-del", "no"), range((40 << 20) // size)
    with node.wire() as wire:
        wire.pipeline([["SET", key, "x" * size] for key in keys])
        before = memory(node)["used_memory_rss"]

        assert wire.pipeline([["DEL", *keys], ["MEMORY", "PURGE"]]) == [len(keys), "OK"]

        assert memory(node)["used_memory_rss"] < before - (30 << 20)
