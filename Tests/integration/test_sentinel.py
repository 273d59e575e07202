"""The nodes of a cluster of one shard answer Sentinel's clients, which follow a failover without a Sentinel process."""

import contextlib
import subprocess

import celery
import celery.contrib.testing.worker
import pytest
import redis

from certificates import Authority, secure_wire
from nodes import SLOTS, free_port, sentinel_program
from single_shard import CROSS_SLOT, form
from wire import Error, Map, command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
VOTERS = ("--cluster-voters", "all")
READONLY = "READONLY You can't write against a read only replica."
LISTENERS = [("SUBSCRIBE", "+switch-master"), ("PSUBSCRIBE", "+s*")]


def fields(reply):
    pairs = reply if isinstance(reply, Map) else zip(reply[::2], reply[1::2], strict=True)
    return {name.decode(): value.decode() for name, value in pairs}


def address(node):
    return [node.host.encode(), b"%d" % node.port]


def form_voters(start, *options, workers=None):
    """Returns a primary and two replicas that can replace it."""
    nodes = form(start, *VOTERS, "--replica-write-quorum", 1, *options, replicas=2, workers=workers)
    for node in nodes:
        wait_for(lambda node=node: node.call("SENTINEL", "CKQUORUM", "mymaster").startswith("OK 3 usable"), 30)
    return nodes


@pytest.fixture
def real_sentinel(start, tmp_path):
    """One of two Sentinels of Redis that watch a primary with a replica."""
    primary = start("redis8", "--repl-diskless-sync-delay", 0)
    start("redis8", "--replicaof", *primary.address).wait_for_link()
    with contextlib.ExitStack() as stack:
        for _ in range(2):
            sentinel = start("redis8", start=False)
            path = tmp_path / f"{sentinel.port}.conf"
            path.write_text(
                f"port {sentinel.port}\nbind 127.0.0.1\nsentinel monitor mymaster 127.0.0.1 {primary.port} 2\n"
            )
            log = stack.enter_context(sentinel.output.open("w"))
            sentinel.process = subprocess.Popen([sentinel_program(), path], cwd=tmp_path, stdout=log)
        sentinel.wait_for_log("+slave ")
        sentinel.wait_for_log("+sentinel ")
        yield sentinel


def test_replies_have_the_shapes_of_a_real_sentinel(start, real_sentinel):
    def shape(reply):
        if isinstance(reply, Map):
            return "map", [(name, type(value)) for name, value in reply]
        if isinstance(reply, list):
            return [part if len(reply) > 2 and place % 2 == 0 else shape(part) for place, part in enumerate(reply)]
        return type(reply) if isinstance(reply, bytes) else reply

    node, _ = form(start, replicas=1)
    named = ["GET-MASTER-ADDR-BY-NAME", "MASTER", "REPLICAS", "SLAVES", "SENTINELS"]
    requests = [["MASTERS"], ["MYID"], ["NOTHING"], ["MASTER"], ["FAILOVER", "other"], ["CKQUORUM", "other"]]
    requests += [[word, name] for word in named for name in ("mymaster", "other")]
    for version in 2, 3:
        with node.wire() as ours, real_sentinel.wire() as theirs:
            ours.call("HELLO", version)
            theirs.call("HELLO", version)
            for words in requests:
                assert shape(ours.call("SENTINEL", *words)) == shape(theirs.call("SENTINEL", *words)), (version, words)


def test_all_nodes_name_the_primary_the_replicas_and_each_other(start):
    nodes = primary, replica, _ = form(start, "--cluster-sentinel-name", "shop", replicas=1, spares=1)

    for node in nodes:
        for word in "MASTER", "PRIMARY":
            assert node.call("SENTINEL", f"GET-{word}-ADDR-BY-NAME", "shop") == address(primary)
            state = fields(node.call("SENTINEL", word, "shop"))
            assert [state[name] for name in ("flags", "runid", "num-slaves", "num-other-sentinels")] == [
                "master",
                primary.id,
                "1",
                "2",
            ]
        assert [fields(one)["name"] for one in node.call("SENTINEL", "PRIMARIES")] == ["shop"]
        assert [fields(one)["name"] for one in node.call("SENTINEL", "REPLICAS", "shop")] == [
            f"127.0.0.1:{replica.port}"
        ]
        ports = {int(fields(one)["port"]) for one in node.call("SENTINEL", "SENTINELS", "shop")}
        assert ports == {other.port for other in nodes if other is not node}
        assert node.call("SENTINEL", "MYID").decode() == node.id
    assert primary.call("SENTINEL", "CKQUORUM", "shop").startswith("NOQUORUM 1 usable")
    assert any("GET-MASTER-ADDR-BY-NAME" in line for line in primary.call("SENTINEL", "HELP"))


def test_other_servers_know_no_sentinel(start):
    for node in start("apus"), start("apus", cluster=True):
        assert node.call("SENTINEL", "MASTERS").startswith("ERR unknown command 'sentinel'")


def test_a_replica_serves_reads_and_refuses_writes(start, workers):
    primary, replica = form(start, "--replica-read-only", "no", replicas=1, workers=workers)
    with primary.wire() as writer, replica.wire() as wire:
        assert writer.pipeline([["MSET", "a", 1, "b", 2], ["WAIT", 1, 10000]]) == ["OK", 1]

        assert (
            wire.call("MGET", "a", "b") == wire.call("EVAL", "return redis.call('MGET', 'a', 'b')", 0) == [b"1", b"2"]
        )
        assert wire.call("SET", "a", 3) == wire.call("BLPOP", "c", "d", 0) == READONLY
        assert wire.call("EVAL", "return redis.call('SET', KEYS[1], 3)", 1, "a").startswith(READONLY)
        assert wire.pipeline([["MULTI"], ["DEL", "a", "b"], ["DISCARD"]])[1] == READONLY
        assert wire.pipeline([["READONLY"], ["SET", "a", 3]])[1].startswith("MOVED")


def test_a_failover_is_published_and_disconnects_the_applications(start, workers):
    old, new = form(start, replicas=1, workers=workers)
    with (
        old.wire() as application,
        old.wire() as blocked,
        old.wire() as monitor,
        old.wire() as first,
        new.wire() as second,
    ):
        application.call("GET", "a")
        monitor.call("INFO")
        blocked.send(command("BLPOP", "a", "b", 0))
        first.call("SUBSCRIBE", "+switch-master")
        second.call("PSUBSCRIBE", "*")
        assert isinstance(old.call("SENTINEL", "FAILOVER", "mymaster"), Error)

        assert new.call("SENTINEL", "FAILOVER", "mymaster") == "OK"

        assert first.read()[-1] == second.read()[-1] == b"mymaster 127.0.0.1 %d 127.0.0.1 %d" % (old.port, new.port)
        assert application.is_closed(10)
        assert blocked.until_closed()[:9] in (b"", b"-READONLY", b"-UNBLOCKE")
        assert monitor.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") == address(new)
        assert first.is_quiet() and second.is_quiet()


def replica_states(node):
    """Returns what a node says about each replica, by port."""
    return {int(state["port"]): state for state in map(fields, node.call("SENTINEL", "REPLICAS", "mymaster"))}


def wait_for_state(nodes, replica, expected):
    for node in nodes:
        wait_for_value(
            expected, lambda node=node: {name: replica_states(node)[replica.port].get(name) for name in expected}, 30
        )


def cut_off(replica, primary):
    """Ends the replication, while both nodes still answer on the bus."""
    assert replica.call("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong") == "OK"
    assert replica.call("CLIENT", "KILL", "TYPE", "master") == 1
    wait_for_state([primary, replica], replica, {"master-link-status": "err"})


def test_a_failover_disconnects_the_applications_of_every_node(start, workers):
    """Redis 8's Sentinel closes ordinary clients and subscribers on both primaries and on the other replicas."""
    nodes = old, new, _ = form(start, replicas=2, workers=workers)
    conversations = [
        [],
        [("GET", "a")],
        [("PING",)],
        [("ROLE",)],
        [("DBSIZE",)],
        [("SUBSCRIBE", "__keyevent@0__:expired")],
        [("PSUBSCRIBE", "__keyspace@*")],
        [("SSUBSCRIBE", "jobs")],
    ]
    with contextlib.ExitStack() as stack:

        def connect(node, requests):
            wire = stack.enter_context(node.wire())
            wire.pipeline(requests)
            return wire

        closed = [connect(node, requests) for node in nodes for requests in conversations]
        closed.append(connect(old, [("SET", "a", 1), ("INFO",)]))
        listeners = [connect(node, [request]) for node in nodes for request in LISTENERS]
        told = [connect(old, [("PSUBSCRIBE", "*")]), connect(new, [("SUBSCRIBE", "jobs"), LISTENERS[0]])]
        assert listeners[0].is_quiet()  # Afterwards, no connection is new.

        assert new.call("SENTINEL", "FAILOVER", "mymaster") == "OK"

        for wire in listeners + told:
            assert wire.read()[-2] == b"+switch-master"
        assert [place for place, wire in enumerate(closed + told) if not wire.is_closed(10)] == []
        assert [wire.call("PING")[0] for wire in listeners] == [b"pong"] * len(listeners)


def test_a_limited_user_hears_of_a_failover_but_cannot_announce_one(start, workers):
    old, new = form(start, replicas=1, workers=workers)
    old.call("ACL", "SETUSER", "shop", "on", ">word", "~*", "&+*", "&-*", "+@all", "-@dangerous")
    with old.wire() as listener, old.wire() as sender, new.wire() as other:
        listener.pipeline([("AUTH", "shop", "word"), ("SUBSCRIBE", "+switch-master")])
        other.call("PSUBSCRIBE", "*")
        sender.call("AUTH", "shop", "word")

        for channel in "+switch-master", "+sdown", "-odown":
            replies = [
                sender.call("PUBLISH", channel, "forged"),
                sender.call("SPUBLISH", channel, "forged"),
                sender.call("EVAL", "return redis.call('PUBLISH', ARGV[1], 'forged')", 0, channel),
                sender.pipeline([("MULTI",), ("PUBLISH", channel, "forged"), ("EXEC",)])[2][0],
                new.call("PUBLISH", channel, "forged"),
            ]
            assert [reply[:26] for reply in replies] == ["ERR Only the nodes publish"] * 5
        sender.call("PUBLISH", "+4930123", "ring")
        assert other.read()[-2:] == [b"+4930123", b"ring"]

        assert new.call("SENTINEL", "FAILOVER", "mymaster") == "OK"
        assert listener.read()[-1] == b"mymaster 127.0.0.1 %d 127.0.0.1 %d" % (old.port, new.port)


def test_another_node_cannot_publish_on_the_channels_of_sentinel(start):
    primary, replica = form(start, replicas=1)
    assert primary.call("CONFIG", "SET", "cluster-sentinel-name", "") == "OK"
    with replica.wire() as listener:
        listener.call("PSUBSCRIBE", "*")

        wait_for_value(0, lambda: primary.call("PUBLISH", "+switch-master", "forged"))
        primary.call("PUBLISH", "news", "later")

        assert listener.read()[-1] == b"later"


def test_each_node_shows_the_link_and_the_offset_of_a_replica(start):
    """The values are those of Redis 8's Sentinel for a replica that is in step, cannot log in, and is dead."""
    nodes = primary, replica, other = form_voters(start)
    assert primary.call("SET", "a", "x" * 1000) == "OK"
    for node in nodes:
        wait_for(lambda node=node: int(replica_states(node)[replica.port]["slave-repl-offset"]) > 1000)
    wait_for_state(nodes, replica, {"flags": "slave", "master-link-status": "ok", "master-link-down-time": "0"})

    cut_off(replica, primary)

    wait_for_state(nodes, replica, {"flags": "slave", "master-link-status": "err"})
    wait_for(lambda: int(replica_states(other)[replica.port]["master-link-down-time"]) > 0)
    assert replica_states(primary)[other.port]["master-link-status"] == "ok"
    assert replica.call("SENTINEL", "FAILOVER", "mymaster") == Error("NOGOODSLAVE No suitable replica to promote")

    replica.kill()

    wait_for_state([primary, other], replica, {"flags": "s_down,slave,disconnected", "master-link-status": "err"})
    assert "s-down-time" in replica_states(other)[replica.port]

    assert other.call("CONFIG", "SET", "replica-announced", "no") == "OK"
    wait_for_value([replica.port], lambda: list(replica_states(primary)))


def test_a_dead_former_primary_is_listed_as_a_replica(start):
    old, *others = form_voters(start)

    old.kill()

    for node in others:
        wait_for(lambda node=node: old.port in replica_states(node), 30)
    wait_for_state(others, old, {"flags": "s_down,slave,disconnected", "role-reported": "master", "master-host": "?"})


def wait_for_check(nodes, beginning):
    for node in nodes:
        wait_for_value(beginning, lambda node=node: node.call("SENTINEL", "CKQUORUM", "mymaster")[: len(beginning)], 30)


def test_the_quorum_check_needs_a_replica_that_may_take_over(start):
    nodes = _, first, second = form_voters(start)
    for replica in first, second:
        replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    wait_for_check(nodes, "NOQUORUM 3 usable Sentinels. No replica answers")

    first.call("CONFIG", "SET", "cluster-replica-no-failover", "no")
    wait_for_check(nodes, "OK")

    # The other replica now confirms writes that the only candidate does not get.
    cut_off(first, nodes[0])
    wait_for_check(nodes, "NOQUORUM 3 usable Sentinels. No replica could show")


def test_the_quorum_check_needs_a_replica_with_a_copy(start):
    nodes = primary, replica, _ = form(start, *VOTERS, spares=2)
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 1000)
    assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
    wait_for(lambda: all(replica.port in replica_states(node) for node in nodes))

    wait_for_state(nodes, replica, {"flags": "slave", "master-link-status": "err", "slave-repl-offset": "0"})
    wait_for_check(nodes, "NOQUORUM 3 usable Sentinels. No replica answers")

    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    wait_for_check(nodes, "OK 3 usable")


def test_the_quorum_check_knows_that_a_dead_replica_may_have_the_last_writes(start):
    nodes = form(start, *VOTERS, "--replica-write-quorum", 1, replicas=2, spares=2)
    wait_for_check(nodes, "OK 5 usable")

    nodes.pop(1).kill()

    wait_for_check(nodes, "NOQUORUM 4 usable Sentinels. No replica could show")


def test_a_second_failover_is_refused_while_the_first_runs(start):
    primary, replica = form(start, "--cluster-node-timeout", 60_000, replicas=1)
    primary.pause()

    assert replica.call("SENTINEL", "FAILOVER", "mymaster") == "OK"
    assert replica.call("SENTINEL", "FAILOVER", "mymaster") == Error("INPROG Failover already in progress")


def test_each_client_gets_the_host_name_and_the_port_for_its_connection(start, tmp_path):
    authority, ports = Authority(tmp_path), [free_port(), free_port()]
    old, new = form(start, *authority.directives(), "--cluster-preferred-endpoint-type", "hostname", replicas=1)
    for node, name, port in zip((old, new), ("old.example", "new.example"), ports, strict=True):
        assert node.call("CONFIG", "SET", "tls-port", port, "cluster-announce-hostname", name) == "OK"
    with secure_wire((new.host, ports[1]), authority.context()) as secure, new.wire() as plain:
        request = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        wait_for_value([b"old.example", b"%d" % ports[0]], lambda: secure.call(*request))
        assert plain.call(*request) == [b"old.example", b"%d" % old.port]
        secure.call("SUBSCRIBE", "+switch-master")
        plain.call("SUBSCRIBE", "+switch-master")

        assert new.call("CLUSTER", "FAILOVER") == "OK"

        assert secure.read()[-1] == b"mymaster old.example %d new.example %d" % tuple(ports)
        assert plain.read()[-1] == b"mymaster old.example %d new.example %d" % (old.port, new.port)


def test_a_user_without_dangerous_commands_finds_the_primary(start):
    node = start("apus", *CROSS_SLOT, cluster=True)
    assert node.call("SENTINEL", "MASTERS") == []
    node.add_slots(0, SLOTS - 1)
    wait_for(lambda: node.info()["cluster_state"] == "ok")
    node.call("ACL", "SETUSER", "shop", "on", ">word", "~*", "+@all", "-@dangerous")
    node.call("CONFIG", "SET", "requirepass", "another word")
    login = {"username": "shop", "password": "word"}

    assert redis.Sentinel([node.address], sentinel_kwargs=login, **login).master_for("mymaster").mset({"a": 1, "b": 2})
    assert node.call("SENTINEL", "MASTERS").startswith("NOAUTH")
    with node.wire() as wire:
        assert wire.pipeline([["AUTH", "shop", "word"], ["SENTINEL", "FAILOVER", "mymaster"]])[1].startswith("NOPERM")


def test_a_primary_without_a_majority_sends_its_clients_away(start):
    primary, *replicas = form_voters(start)
    with primary.wire() as application, primary.wire() as subscriber:
        application.call("GET", "a")
        subscriber.call("SUBSCRIBE", "news")

        for replica in replicas:
            replica.pause()

        assert application.is_closed(20) and subscriber.is_closed()
    assert primary.call("SET", "a", 1).startswith("READONLY") and primary.call("FLUSHALL").startswith("READONLY")
    assert not primary.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
    assert fields(primary.call("SENTINEL", "MASTER", "mymaster"))["flags"] == "s_down,master"


def test_a_primary_without_its_write_quorum_lets_clients_retry(start):
    (node,) = form(start, "--replica-write-quorum", 1)
    with node.wire() as wire:
        assert wire.call("SET", "a", 1) == "READONLY Not enough good replicas to write."
        assert wire.pipeline([["READONLY"], ["SET", "a", 1]])[1].startswith("NOREPLICAS")


def succeeds(action):
    """Whether `action` meets no error of a connection. Errors in replies, such as MOVED, fail the test."""
    try:
        return action()
    except (redis.ConnectionError, redis.TimeoutError):
        return False


@pytest.mark.parametrize("protocol", [2, 3])
def test_redis_py_follows_when_the_primary_is_killed_and_when_it_returns(start, workers, protocol):
    nodes = old, *_ = form_voters(start, "--cluster-databases", 16, workers=workers)
    sentinel = redis.Sentinel(
        [node.address for node in nodes], min_other_sentinels=2, socket_timeout=5, db=3, protocol=protocol
    )
    writer, reader = sentinel.master_for("mymaster"), sentinel.slave_for("mymaster")
    assert writer.mset({"a": 1, "b": 2})

    old.kill()

    wait_for(lambda: succeeds(lambda: writer.set("c", 3)), 60)
    assert sentinel.discover_master("mymaster") != old.address
    assert writer.mget("a", "b", "c") == [b"1", b"2", b"3"]
    wait_for_value([b"1", b"2", b"3"], lambda: reader.mget("a", "b", "c"))
    assert reader.role()[0] == b"slave"

    old.start().wait_for_link()
    assert old.call("SENTINEL", "FAILOVER", "mymaster") == "OK"

    wait_for(lambda: succeeds(lambda: writer.set("d", 4) and writer.info("server")["tcp_port"] == old.port), 60)
    assert writer.mget("a", "d") == [b"1", b"4"]


def test_celery_follows_when_the_primary_is_killed(start):
    nodes = old, *_ = form_voters(start, "--cluster-databases", 16, workers=2)
    broker, backend = (
        ";".join(f"sentinel://127.0.0.1:{node.port}/{database}" for node in nodes) for database in (0, 1)
    )
    with celery.Celery(broker=broker, backend=backend) as application:
        application.conf.worker_hijack_root_logger = False
        application.conf.broker_transport_options = {"master_name": "mymaster"}
        application.conf.result_backend_transport_options = {"master_name": "mymaster"}

        @application.task(shared=False)
        def square(number):
            return number * number

        def worker(queue):
            return celery.contrib.testing.worker.start_worker(
                application, perform_ping_check=False, shutdown_timeout=30, queues=[queue]
            )

        with worker("celery"):
            assert square.delay(3).get(timeout=30) == 9
            waiting = square.apply_async([4], queue="later")

            old.kill()

            wait_for(
                lambda: nodes[1].call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") in map(address, nodes[1:]), 60
            )
            assert square.delay(5).get(timeout=60) == 25
        with worker("later"):
            assert waiting.get(timeout=60) == 16
