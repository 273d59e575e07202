"""Scripts that exceed busy-reply-threshold: how they are killed, and what the server can do while they run."""

import pytest

from tool import form
from wire import Closed, command, wait_for

pytestmark = pytest.mark.apus_only
WORKERS = [1, 4]
LOOP = "while true do end"
#: Each visit of `empty` reads its whole capacity.
EMPTY_TABLES = """local empty, many = {}, {} for i = 1, 1e5 do empty[-i] = 1 end
    for i = 1, 1e5 do empty[-i], many[i], many[1e5 + i] = nil, empty, empty end"""
LIBRARY = f"#!lua name=l\nredis.register_function{{function_name='loop', callback=function() {LOOP} end, flags={{'no-writes'}}}}"


@pytest.fixture
def node(start, workers):
    return start("apus", "--busy-reply-threshold", 10, "--appendonly", "yes", workers=workers)


def make_busy(node, *words):
    """Starts a script with the key `a`, waits until the server replies BUSY, and returns the script's connection."""
    wire = node.wire()
    wire.send(command("PING") + command(*words, 1, "a") + command("ECHO", "after"))
    wait_for(lambda: str(node.call("GET", "a")).startswith("BUSY"))
    return wire


def kill(node, wire, container="SCRIPT"):
    assert node.call(container, "KILL") == "OK"
    with wire:
        before, killed, after = wire.read(), wire.read(), wire.read()
    assert (before, after) == ("PONG", b"after") and killed.startswith("ERR Script killed by user")


@pytest.mark.alone
def test_no_script_survives_script_kill(node):
    for script in [
        LOOP, f"while true do pcall(function() {LOOP} end) end", f"return pcall(function() {LOOP} end)",
        f"xpcall(function() {LOOP} end, function() {LOOP} end)", f"xpcall(error, function() {LOOP} end)",
        f"while true do coroutine.resume(coroutine.create(function() {LOOP} end)) end",
        "string.find(string.rep('a', 1000), string.rep('a*', 20) .. 'b')", "while true do redis.pcall('INFO') end",
        "tostring(setmetatable({}, {__tostring = tostring}))", f"table.sort({{1, 2}}, function() {LOOP} end)",
        "table.insert({}, -2^31, 1)", "table.insert({}, 2^31, 1)",
        f"{EMPTY_TABLES} return many", f"{EMPTY_TABLES} cjson.encode(many)", f"{EMPTY_TABLES} cmsgpack.pack(many)",
        "local a = ('x'):rep(1e6) local b, t = a .. 'y', {} for i = 1, 1e5 do t[i] = i % 2 == 0 and a or b end table.sort(t)",
        "local p = ('a'):rep(2e7) local q, t = p .. 'b', {'a', 'z', 1} for i = 4, 2001 do t[i] = q end t[1001] = p table.sort(t)",
    ]:
        kill(node, make_busy(node, "EVAL", script))


def test_functions_have_their_own_commands(node):
    node.call("FUNCTION", "LOAD", LIBRARY)
    wire = make_busy(node, "FCALL", "loop")
    assert node.call("FUNCTION", "STATS")[1][:4] == [b"name", b"loop", b"command", [b"FCALL", b"loop", b"1", b"a"]]
    assert "You can only call FUNCTION KILL" in node.call("SCRIPT", "KILL")
    assert node.call("FUNCTION", "FLUSH").startswith("BUSY")
    kill(node, wire, "FUNCTION")


def test_the_client_of_a_slow_script_may_leave(node):
    make_busy(node, "EVAL", LOOP).close()
    assert all(node.call("PING").startswith("BUSY") for _ in range(8))
    assert node.call("SCRIPT", "KILL") == "OK"
    wait_for(lambda: "connected_clients:1\\r" in str(node.call("INFO", "clients")))


def test_a_shutdown_keeps_nothing_of_an_unfinished_script(node):
    node.call("SET", "a", "before")
    with make_busy(node, "EVAL", f"redis.call('SET', 'a', 'half') {LOOP}"):
        assert node.call("SCRIPT", "KILL").startswith("UNKILLABLE")
        assert node.call("SHUTDOWN").startswith("BUSY")
        with pytest.raises(Closed):
            node.call("SHUTDOWN", "NOSAVE")
    assert node.wait() == 0
    assert node.start().call("GET", "a") == b"before"


def test_a_resynchronization_waits_for_a_slow_function(start, node):
    """CVE-2026-23631: Redis freed the function while it ran."""
    primary = start("apus", "--repl-diskless-sync-delay", 1000)
    primary.call("SET", "a", "new")
    node.call("FUNCTION", "LOAD", LIBRARY)
    node.call("REPLICAOF", "127.0.0.1", primary.port)
    primary.wait_for_log("asks for synchronization")
    wire = make_busy(node, "FCALL", "loop")
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    node.wait_for_log("Loading DB in memory")
    assert all(node.call("GET", "a").startswith("BUSY") for _ in range(8))
    kill(node, wire, "FUNCTION")
    wait_for(lambda: node.call("GET", "a") == b"new")
    assert node.call("FUNCTION", "LIST") == []


def test_all_workers_of_a_cluster_node_serve_other_partitions(start):
    node = start("apus", "--busy-reply-threshold", 10, cluster=True, workers=4)
    node.add_slots(0, 16383)
    wait_for(lambda: node.call("SET", "b", 0) == "OK")
    wire = make_busy(node, "EVAL", LOOP)
    # New connections go to the workers in turn.
    assert [node.call("INCR", "b") for _ in range(8)] == list(range(1, 9))
    assert all(node.call("CLUSTER", "MYID").decode() == node.id for _ in range(4))
    for words in [["DBSIZE"], ["SCAN", 0], ["MIGRATE", "127.0.0.1", node.port, "b", 0, 100]]:
        assert node.call(*words).startswith("BUSY")
    kill(node, wire)


def test_a_stalled_worker_waits_for_the_write_quorum(start):
    options = "--busy-reply-threshold", 10, "--repl-diskless-sync-delay", 0, "--cluster-node-timeout", 60000
    node, replica = form(start, 2, *options, replicas=1, workers=2)
    assert node.call("CONFIG", "SET", "replica-write-quorum", 1, "replica-write-quorum-timeout", 60000) == "OK"
    wait_for(lambda: node.call("SET", "b", 0) == "OK")
    replica.pause()
    with node.wire() as slow, node.wire() as first, node.wire() as second:
        slow.send(command("EVAL", LOOP, 1, "a"))
        node.wait_for_log("Slow script detected")
        for wire in first, second:
            wire.send(command("INCR", "b"))
            assert wire.is_quiet(), wire.buffer
    replica.resume()


def test_replies_that_wait_for_the_end_of_a_turn_arrive_beside_a_slow_script(node):
    """While the server is stopped, the requests gather for one turn. Some clients have also finished sending."""
    wires, slow = [node.wire() for _ in range(12)], node.wire()
    assert all(wire.call("PING") == "PONG" for wire in [*wires, slow])
    node.pause()
    for number, wire in enumerate(wires):
        wire.send(command("ECHO", "first") + command("EVAL", "return ARGV[1]", 0, number))
        if number % 2:
            wire.finish()
    node.resume()
    for number, wire in enumerate(wires):
        assert [wire.read(), wire.read()] == [b"first", b"%d" % number]

    node.pause()
    wires[0].send(command("EVAL", "return 7", 0))
    slow.send(command("PING") + command("EVAL", LOOP, 1, "a") + command("ECHO", "after"))
    node.resume()
    reply = wires[0].read()
    assert reply == 7 or reply.startswith("BUSY")  # Another worker may have begun the slow script first.
    wait_for(lambda: str(node.call("GET", "a")).startswith("BUSY"))
    kill(node, slow)
