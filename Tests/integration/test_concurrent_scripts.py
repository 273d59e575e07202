"""With `concurrent-scripts`, a script keeps other clients only from the partitions of its declared keys."""

import concurrent.futures
import contextlib

import pytest

from wire import command, wait_for

pytestmark = pytest.mark.apus_only
WORKERS = [1, 4]
SPIN = "local start = os.clock() while os.clock() - start < {} do end"
#: Moves one unit between its keys, and takes long enough for its worker to serve others meanwhile.
TRANSFER = f"redis.call('DECR', KEYS[1]) {SPIN.format(0.001)} return redis.call('INCR', KEYS[2])"


def start_node(start, workers, *options):
    return start("apus", "--concurrent-scripts", "yes", *options, workers=workers)


@contextlib.contextmanager
def endless_script(node):
    """Runs a script on the key `a` that is never slow, and ends the server afterwards."""
    with node.wire() as wire:
        wire.send(command("EVAL", "redis.call('SET', KEYS[1], 'half') redis.log(3, 'begun') while 1 do end", 1, "a"))
        node.wait_for_log("begun")
        yield
        node.kill()


def answered_count(wires, words_of):
    for number, wire in enumerate(wires):
        wire.send(command(*words_of(number)))
    return wait_for(lambda: (count := sum(not wire.is_quiet(0.01) for wire in wires)) >= len(wires) // 2 and count)


def connections(node, count=16):
    wires = [node.wire() for _ in range(count)]
    assert all(wire.call("PING") == "PONG" for wire in wires)
    return wires


def test_other_keys_are_served_beside_a_script_and_its_own_are_not(start, workers):
    node = start_node(start, workers, "--busy-reply-threshold", 0)
    reader, counter, *others = connections(node)
    with endless_script(node):
        reader.send(command("GET", "a"))
        counter.send(command("DBSIZE"))
        # A key shares the script's partition with a chance of 1 in 64.
        assert answered_count(others, lambda number: ("SET", f"other{number}", 1))
        assert reader.is_quiet() and counter.is_quiet()
        assert [node.call("PING") for _ in range(8)] == ["PONG"] * 8


def test_two_workers_run_two_scripts_at_once(start):
    node = start_node(start, 4, "--busy-reply-threshold", 0)
    wires = connections(node)
    with endless_script(node):
        assert answered_count(wires, lambda number: ("EVAL", "return redis.call('INCR', KEYS[1])", 1, f"k{number}"))


def test_a_script_may_use_keys_that_it_has_not_declared(start, workers):
    node = start_node(start, workers)
    script = "for i = 1, 200 do redis.call('RPUSH', 'list' .. i, 'v') end return redis.call('DBSIZE')"
    with node.wire() as waiter:
        waiter.begin("BLMOVE", "list7", "elsewhere", "LEFT", "LEFT", 0)
        wait_for(lambda: node.client().info("clients")["blocked_clients"] == 1)
        assert [node.call("EVAL", script, 1, "a") for _ in range(2)] == [200, 201]
        assert waiter.read() == b"v"


def test_a_slow_script_can_be_killed(start, workers):
    node = start_node(start, workers, "--busy-reply-threshold", 10)
    with node.wire() as wire:
        wire.send(command("EVAL", "while 1 do end", 1, "a"))
        wait_for(lambda: str(node.call("GET", "a")).startswith("BUSY"))
        assert node.call("SCRIPT", "KILL") == "OK"
        assert wire.read().startswith("ERR Script killed by user")


def test_scripts_stay_atomic_for_readers_the_file_and_a_snapshot(start, workers):
    node = start_node(start, workers, "--appendonly", "yes", "--enable-debug-command", "yes")
    accounts = [f"account{number}" for number in range(6)]
    node.call("MSET", *(word for name in accounts for word in (name, 0)))

    def transfer(client):
        with node.wire() as wire:
            for turn in range(100):
                source, target = accounts[(client + turn) % 6], accounts[(client + 2 * turn + 1) % 6]
                assert isinstance(wire.call("EVAL", TRANSFER, 2, source, target), int)

    def read():
        with node.wire() as wire:
            for turn in range(200):
                assert sum(map(int, wire.call("MGET", *accounts))) == 0
                assert wire.call("INCR", "count") == turn + 1
                if turn == 100:
                    assert "rewriting" in wire.call("BGREWRITEAOF")

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        for future in [pool.submit(read), *(pool.submit(transfer, client) for client in range(3))]:
            future.result()
    wait_for(lambda: not node.client().info("persistence")["aof_rewrite_in_progress"])
    digest = node.call("DEBUG", "DIGEST")
    node.restart()
    assert node.call("DEBUG", "DIGEST") == digest


def test_a_write_beside_a_script_is_refused_if_nothing_can_be_evicted(start):
    options = ("--maxmemory-policy", "volatile-lru", "--maxmemory-eviction-tenacity", 100, "--busy-reply-threshold", 0)
    node = start_node(start, 1, *options)
    wires = connections(node, 4)
    node.call("CONFIG", "SET", "maxmemory", 1)
    with node.wire() as wire:
        wire.send(command("EVAL", "redis.log(3, 'begun') while 1 do end", 1, "a"))
        node.wait_for_log("begun")
        answered_count(wires, lambda number: ("SET", f"other{number}", 1))
        assert {each.read()[:3] for each in wires if not each.is_quiet(0.01)} == {"OOM"}
        node.kill()


def test_a_pipeline_of_scripts_lets_a_waiting_command_in(start):
    node = start_node(start, 1)
    script = f"{SPIN.format(0.001)} return redis.call('INCR', KEYS[1])"
    with node.wire(timeout=60) as wire, concurrent.futures.ThreadPoolExecutor(1) as pool:
        replies = pool.submit(wire.pipeline, [["EVAL", script, 1, "count", "x" * 4096]] * 1000)
        first = int(wait_for(lambda: node.call("GET", "count")))
        assert node.call("EVAL", "return tonumber(redis.call('GET', KEYS[1]))", 1, "count") < first + 300 < 1000
        assert replies.result()[-1] == 1000


def test_one_of_two_scripts_that_need_each_others_keys_succeeds(start):
    node = start_node(start, 2)
    script = f"redis.call('INCR', KEYS[1]) {SPIN.format(0.5)} return redis.call('DBSIZE')"
    wires = connections(node, 2)
    for number, wire in enumerate(wires):
        wire.send(command("EVAL", script, 1, f"key{number}"))
    replies = [wire.read() for wire in wires]
    assert 2 in replies and all(reply in (1, 2) for reply in replies)


@pytest.mark.alone
def test_keys_and_a_long_command_end_beside_a_long_script(start, workers):
    node = start_node(start, workers, "--busy-reply-threshold", 0)
    fill = "for i = 1, 40000 do redis.call('SET', 'k' .. i, 1) redis.call('XADD', 'stream', i, 'f', 'v') end"
    node.call("EVAL", fill, 0)
    lister, reader, runner = connections(node, 3)
    # The script outlasts the patience of KEYS, which must not see its first key without the second.
    script = f"redis.call('SET', KEYS[1], 1) {SPIN.format(1.3)} return redis.call('SET', KEYS[2], 1)"
    lister.send(command("KEYS", "k*"))
    reader.send(command("XRANGE", "stream", "-", "+"))
    runner.send(command("EVAL", script, 2, "k-first", "k-second"))

    assert len(lister.read()) in (40_000, 40_002)
    assert len(reader.read()) == 40_000
    assert runner.read() == "OK"
