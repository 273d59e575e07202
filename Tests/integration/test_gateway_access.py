"""The rights on the gateway and its links, and the changes of users, functions and settings for the whole cluster."""

import socket

import pytest

from certificates import Authority, secure_wire
from gateways import SECRET, TAGS, Cluster, Repeater, SharedCluster, counter, is_error, start_member
from nodes import free_port
from wire import Wire, command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
LIBRARY = "#!lua name=counting\nredis.register_function('count', function(keys) return redis.call('INCR', keys[1]) end)"


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 4, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def log_in(cluster, node, name, *rules):
    """Creates a user on all nodes, and returns a connection of it."""
    assert node.gateway.call("ACL", "SETUSER", name, "reset", "on", ">password", *rules) == "OK"
    wire = cluster.connect(node)
    assert wire.call("AUTH", name, "password") == "OK"
    return wire


class TestRequirements:
    def test_it_needs_a_secret_or_tls(self, start):
        failed = start("apus", "--gateway-port", free_port(), cluster=True, start=False)
        assert failed.launch().wait() == 1 and "needs cluster-secret or tls-cluster" in failed.log()

        node, port = start("apus", cluster=True), free_port()
        assert "needs cluster-secret or tls-cluster" in node.call("CONFIG", "SET", "gateway-port", port)
        assert node.call("CONFIG", "SET", "cluster-secret", SECRET, "gateway-port", port) == "OK"
        with Wire((node.host, port)) as wire:
            assert wire.call("PING") == "PONG"
        assert is_error(node.call("CONFIG", "SET", "cluster-secret", ""))

    def test_it_needs_a_cluster(self, start):
        assert "needs cluster-enabled yes" in start("apus").call("CONFIG", "SET", "gateway-port", free_port())

    @pytest.mark.parametrize("kind", ["redis", "valkey"])
    def test_it_needs_members_that_are_all_apus(self, start, tmp_path, kind):
        authority, port = Authority(tmp_path), free_port()
        node = authority.start(start, "apus", "--gateway-port", port, cluster=True)

        def greeting():
            with Wire((node.host, port)) as wire:
                return wire.call("PING")

        assert greeting() == "PONG"
        node.meet(authority.start(start, kind, cluster=True))

        wait_for(lambda: "it needs members that are all Apus" in greeting())
        assert "all Apus" in node.call("CONFIG", "SET", "gateway-tls-port", free_port())


class TestRights:
    def test_the_entry_asks_for_the_password(self, cluster):
        node = cluster.primaries[0]
        administrator = cluster.connections.enter_context(node.wire())
        administrator.call("ACL", "SETUSER", "default", ">password")
        cluster.connections.callback(administrator.call, "ACL", "SETUSER", "default", "nopass")
        wire = cluster.connect(node)

        replies = wire.pipeline([("SET", "{a}", 1), ("MGET", *TAGS), ("DBSIZE",), ("SUBSCRIBE", "news")])

        assert all(is_error(reply, "NOAUTH") for reply in replies)
        assert wire.pipeline([("AUTH", "password"), ("INCR", "{a}"), ("INCR", "{c}")]) == ["OK", 1, 1]
        assert is_error(wire.pipeline([("INCR", "{a}"), ("RESET",), ("INCR", "{a}")])[2], "NOAUTH")

    def test_a_denied_command_runs_on_no_shard(self, cluster):
        wire = log_in(cluster, cluster.primaries[0], "limited", "+@all", "-del", "~*:open", "&open")
        calls = ["SET {a}:open 1", "SET {a}:shut 1", "MSET {c}:open 1 {a}:shut 1", "DEL {a}:open", "SUBSCRIBE shut"]

        replies = wire.pipeline([call.split() for call in [*calls, "BLPOP {c}:open {a}:shut 0"]])

        assert replies[0] == "OK" and all(is_error(reply, "NOPERM") for reply in replies[1:]), replies
        assert wire.call("KEYS", "*") == [b"{a}:open"]

    @pytest.mark.parametrize("place", ["entry", "owner"])
    def test_the_stricter_node_decides_also_inside_scripts(self, cluster, place):
        entry, _, owner = cluster.primaries
        wire = log_in(cluster, entry, "narrowed", "+@all", "~*")
        script = ("EVAL", "return redis.call('INCR', '{a}:shut')", 1, "{a}:open")
        assert wire.call(*script) == 1

        (entry if place == "entry" else owner).call("ACL", "SETUSER", "narrowed", "resetkeys", "~*:open")

        wait_for(lambda: is_error(wire.call("GET", "{a}:shut"), "NOPERM"))
        assert is_error(wire.call(*script))
        assert is_error(wire.pipeline([("MULTI",), ("INCR", "{a}:shut"), ("EXEC",)])[2], "EXECABORT")
        assert is_error(wire.pipeline([("MULTI",), script, ("EXEC",)])[2][0])
        assert (wire.call("INCR", "{a}:open"), owner.call("GET", "{a}:shut")) == (1, b"1")

    def test_a_user_that_the_owner_lacks_gets_no_keys_there(self, cluster):
        node = cluster.primaries[0]
        node.call("ACL", "SETUSER", "local", "on", "nopass", "+@all", "~*")
        wire = cluster.connect(node)

        replies = wire.pipeline([("INCR", "{a}"), ("AUTH", "local", ""), ("INCR", "{a}"), ("INCR", "{b}")])

        assert is_error(replies.pop(2), "NOPERM The node of the keys has no user") and replies == [1, "OK", 1]


class TestWholeCluster:
    def test_users(self, cluster):
        wire = log_in(cluster, cluster.replica(0), "shared", "+@all", "~*")
        assert all(b"shared" in node.call("ACL", "USERS") for node in cluster.nodes)
        wire.call("MGET", *TAGS)

        assert cluster.primaries[1].gateway.call("ACL", "DELUSER", "shared", "nobody") == 1

        assert wire.is_closed(10)
        assert not any(b"shared" in node.call("ACL", "USERS") for node in cluster.nodes)

    def test_functions(self, cluster):
        wire = cluster.connect(cluster.replica(0))

        assert wire.call("FUNCTION", "LOAD", LIBRARY) == b"counting"
        assert [wire.call("FCALL", "count", 1, tag) for tag in TAGS] == [1, 1, 1]
        assert "already exists" in wire.call("FUNCTION", "LOAD", LIBRARY)
        payload = wire.call("FUNCTION", "DUMP")
        assert wire.call("FUNCTION", "FLUSH") == "OK"
        assert [node.call("FUNCTION", "LIST") for node in cluster.primaries] == [[], [], []]
        assert wire.call("FUNCTION", "RESTORE", payload) == "OK"
        assert [wire.call("FCALL", "count", 1, tag) for tag in TAGS] == [2, 2, 2]
        assert wire.call("FUNCTION", "DELETE", "counting") == "OK"
        assert all(is_error(wire.call("FCALL", "count", 1, tag)) for tag in TAGS)

    def test_settings(self, cluster):
        wire = cluster.connect(cluster.replica(0))

        assert wire.call("CONFIG", "SET", "slowlog-max-len", 77) == "OK"
        assert is_error(wire.call("CONFIG", "SET", "slowlog-max-len", "many"))
        assert "separately" in wire.call("CONFIG", "SET", "slowlog-max-len", 5, "cluster-announce-hostname", "host")

        assert [node.call("CONFIG", "GET", "slowlog-max-len")[1] for node in cluster.nodes] == [b"77"] * 4


def frame(kind, payload):
    """A frame of the first circuit, as Sources/Gateway/Gateway/Links/Frame.swift describes it."""
    return bytes([kind]) + (1).to_bytes(4, "little") + len(payload).to_bytes(4, "little") + payload


def forged_write(entry, owner):
    """Returns what an entry node sends to write a key as the default user: the hello, and then two frames."""
    words = command("127.0.0.1", "127.0.0.1", "", "default", "").partition(b"\r\n")[2]
    profile = b"*12\r\n" + words + b":1\r\n:1\r\n:0\r\n:2\r\n:0\r\n:0\r\n*0\r\n"
    return f"GATEWAY1{entry.id}{owner.id}".encode(), frame(5, profile) + frame(1, command("SET", "{b}forged", 1))


class TestLinks:
    def test_no_port_takes_a_link_without_the_secret(self, cluster):
        owner, entry, _ = cluster.primaries
        hello, frames = forged_write(entry, owner)

        for port in owner.port, owner.gateway.port, owner.port + 10000:
            with Wire((owner.host, port)) as wire:
                wire.send(hello)
                if wire.is_quiet(0.05):
                    wire.send(frames)
                wire.finish()
                assert not wire.until_closed().startswith(b"\x04"), "the node has accepted the link with a pong"

        assert owner.call("DBSIZE") == 0

    def test_a_bus_without_a_secret_takes_no_link(self, start):
        node = start("apus", cluster=True)

        with socket.create_connection((node.host, node.port + 10000), timeout=10) as connection:
            connection.sendall(forged_write(node, node)[0])

            assert b"it has neither cluster-secret nor tls-cluster" in connection.makefile("rb").read()

    @pytest.mark.slow
    def test_tls_alone_protects_clients_and_links(self, start, workers, tmp_path):
        authority, port = Authority(tmp_path), free_port()
        entry = authority.start(start, "apus", "--gateway-tls-port", port, cluster=True, workers=workers)
        Cluster([entry, *(authority.start(start, "apus", cluster=True, workers=workers) for _ in range(2))])
        large = bytes(range(256)) * 8000

        with secure_wire((entry.host, port), authority.context()) as wire:
            assert wire.call("MSET", *(word for tag in TAGS for word in (tag, large))) == "OK"
            assert wire.call("MGET", *TAGS) == [large] * 3
        with pytest.raises(OSError), secure_wire((entry.host, entry.port + 10000), authority.context(None)) as wire:
            wire.send(forged_write(entry, entry)[0])
            assert wire.socket.recv(1) == b"", "the node has accepted a link without a certificate"
            raise ConnectionResetError

    @pytest.mark.slow
    def test_commands_go_on_through_a_change_of_the_secret(self, start, workers):
        cluster = Cluster([start_member(start, workers=workers) for _ in range(3)])
        node = cluster.primaries[0]
        with cluster.connections:
            counting, subscriber = cluster.connect(node), cluster.connect(node)
            popping, waiting = cluster.block(node, "BLPOP", "{a}list", 0), cluster.block(node, "WAIT", 1, 0)
            subscriber.call("SUBSCRIBE", "news")

            def count(number):
                assert counting.pipeline([("INCR", tag) for tag in TAGS]) == [number + 1] * 3

            with Repeater(count) as load:
                for member in cluster.nodes:
                    assert member.call("CONFIG", "SET", "cluster-secret", "another secret") == "OK"
                    load.wait_for_steps()
                wait_for_value({"0"}, lambda: {node.info()["cluster_secret_pending"] for node in cluster.nodes}, 20)

            counting.call("RPUSH", "{a}list", "x")
            assert popping.read() == [b"{a}list", b"x"] and waiting.is_quiet(0.01)
            # A message can be lost while a link opens again, but the subscription comes back.
            wait_for(lambda: cluster.primaries[1].gateway.call("PUBLISH", "news", "after"))
            assert subscriber.read() == [b"message", b"news", b"after"]
            assert counter(node, "unknown_outcomes") == 0
