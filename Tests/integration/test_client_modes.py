"""CLIENT IMPORT-SOURCE with `import-mode` and CLIENT CAPA, compared with Valkey."""

import pytest

from wire import wait_for_value

pytestmark = pytest.mark.apus_only


def assert_same(nodes, script):
    with nodes[0].wire() as ours, nodes[1].wire() as theirs:
        for line in script.split(";"):
            assert ours.call(*line.split()) == theirs.call(*line.split()), line


def test_only_the_source_of_an_import_sees_expired_keys(start, workers):
    nodes = [start(kind, workers=workers) for kind in ("apus", "valkey")]

    assert_same(nodes, """
        CLIENT IMPORT-SOURCE ON; CLIENT IMPORT-SOURCE OFF; CONFIG SET import-mode yes; CLIENT IMPORT-SOURCE x;
        SET a 1 PXAT 1; SET b 1; PEXPIREAT b 1; GET a; KEYS *; DBSIZE;
        CLIENT IMPORT-SOURCE ON; GET a; INCR a; TTL a; KEYS a; MULTI; MGET a b; EXEC; PERSIST b;
        CLIENT IMPORT-SOURCE OFF; MGET a b; DBSIZE;
        CONFIG SET maxmemory-policy allkeys-lru maxmemory 1; SET c 1; DBSIZE; CONFIG SET maxmemory 0 import-mode no
    """)

    wait_for_value(1, lambda: nodes[0].call("DBSIZE"))


@pytest.mark.parametrize("is_read_only", ["yes", "no"])
def test_a_replica_redirects_clients_that_ask_for_it(start, workers, is_read_only):
    nodes = [start(kind, "--replica-read-only", is_read_only, workers=workers) for kind in ("apus", "valkey")]

    assert_same(nodes, """
        REPLICAOF 127.0.0.1 1; GET k; CLIENT CAPA other; GET k; CLIENT CAPA other redirect; GET k; SET k v; PING; DBSIZE;
        MULTI; SET k v; EXEC; READONLY; GET k; SET k v; READWRITE; GET k; REPLICAOF NO ONE; SET k v
    """)


@pytest.mark.parametrize("kind", ["apus", "valkey"])
def test_a_new_replica_redirects_blocked_clients(start, workers, kind):
    node = start(kind, workers=workers)
    with node.wire() as writer, node.wire() as reader:
        for wire, line in ((writer, b"BLPOP l 0\r\n"), (reader, b"XREAD BLOCK 0 STREAMS s $\r\n")):
            wire.call("CLIENT", "CAPA", "redirect")
            wire.send(line)
        wait_for_value(2, lambda: node.client().info()["blocked_clients"])

        node.call("REPLICAOF", "127.0.0.1", 1)

        assert [writer.read(), reader.read()] == 2 * ["REDIRECT 127.0.0.1:1"]
