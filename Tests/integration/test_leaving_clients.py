"""Clients do not notice that a node shuts down, is drained, or gives its role away."""

import contextlib
import signal
import socket
import time

import pytest
import redis

from gateways import Repeater
from nodes import free_port, wait_for_cluster
from recommended import Recommended
from wire import Closed, Error, Push, Wire, command, wait_for

pytestmark = pytest.mark.apus_only


@pytest.fixture
def node(start):
    port = free_port()
    node = start(
        "apus", "--gateway-port", port, "--gateway-drain-timeout", 3, "--cluster-secret", "s" * 32, cluster=True
    )
    node.gateway = (node.host, port)
    node.add_slots(0, 16383)
    wait_for_cluster([node])
    return node


def notified(address, *login):
    wire = Wire(address)
    wire.call("HELLO", 3, *login)
    assert wire.call("CLIENT", "MAINT_NOTIFICATIONS", "ON", "moving-endpoint-type", "internal-ip") == "OK"
    return wire


def refuses(address):
    with socket.socket() as probe:
        return probe.connect_ex(address) != 0


def test_a_client_that_has_asked_gets_moving_and_is_served_until_it_leaves(node):
    with notified(node.gateway) as wire:
        node.process.send_signal(signal.SIGTERM)

        notice = wire.read()
        assert isinstance(notice, Push) and notice[0] == b"MOVING" and 0 < notice[2] <= 3 and not notice[3]
        assert refuses(node.gateway)
        assert wire.call("INCR", "n") == 1

    assert node.wait() == 0


def test_a_client_that_stays_does_not_hold_the_shutdown_up(node):
    with notified(node.gateway), Wire(node.gateway) as blocked:
        blocked.begin("BLPOP", "list", 0)
        assert node.stop() == 0


def test_a_transaction_that_has_begun_is_answered(node):
    with Wire(node.gateway) as wire, Wire(node.gateway) as idle:
        assert idle.call("PING") == "PONG"
        assert wire.pipeline([("MULTI",), ("INCR", "n")]) == ["OK", "QUEUED"]
        node.process.send_signal(signal.SIGTERM)

        assert idle.is_closed()
        assert wire.call("EXEC") == [1]
        assert wire.is_closed()


def test_a_slow_reader_gets_the_replies_of_all_commands_that_have_run(start):
    port = free_port()
    node = start("apus", "--gateway-port", port, "--cluster-secret", "s" * 32, "--appendonly", "yes", cluster=True)
    node.add_slots(0, 16383)
    wait_for_cluster([node])
    node.call("SET", "big", "x" * 100_000)
    last = 0

    with Wire((node.host, port)) as wire, contextlib.suppress(Closed):

        def send(number):
            with contextlib.suppress(OSError):
                wire.send(command("INCR", "n") + command("GET", "big"))
            time.sleep(0.008)
            if number == 100:
                node.process.send_signal(signal.SIGTERM)

        with Repeater(send):
            while True:
                last = wire.read()
                wire.read()
                time.sleep(0.011)

    assert node.wait() == 0
    wait_for_cluster([node.start()])
    assert node.call("GET", "n") == b"%d" % last


def test_now_ends_the_wait_for_the_clients(node):
    assert node.call("CONFIG", "SET", "gateway-drain-timeout", 60) == "OK"
    with notified(node.gateway) as wire, node.wire() as administrator:
        node.process.send_signal(signal.SIGTERM)
        assert wire.read()[0] == b"MOVING"

        administrator.send(command("SHUTDOWN", "NOW"))

        assert node.wait(20) == 0


def test_an_aborted_shutdown_opens_the_gateway_again(node):
    with notified(node.gateway) as wire:
        node.process.send_signal(signal.SIGTERM)
        assert wire.read()[0] == b"MOVING"

        assert node.call("SHUTDOWN", "ABORT") == "OK"

        wait_for(lambda: not refuses(node.gateway))
        assert wire.call("PING") == "PONG"


@pytest.mark.parametrize(
    "words", [("ON", "x"), ("ON", "moving-endpoint-type", "moon"), ("ON", "other", "none"), ("MAYBE",)]
)
def test_bad_options_are_refused(node, words):
    with notified(node.gateway) as wire:
        assert wire.call("CLIENT", "MAINT_NOTIFICATIONS", *words) == "ERR syntax error"


def test_notifications_need_the_gateway_and_resp3(node):
    assert node.call("CLIENT", "MAINT_NOTIFICATIONS", "ON").startswith("ERR unknown subcommand")
    with Wire(node.gateway) as wire:
        assert wire.call("CLIENT", "MAINT_NOTIFICATIONS", "ON") == "ERR Maintenance notifications need RESP3"


@pytest.mark.not_in_sample
def test_redis_py_gets_each_reply_in_a_rolling_restart(start, tmp_path):
    cluster = Recommended(start, tmp_path)
    order = cluster.shard("b")

    class Balanced(redis.Connection):
        """Takes the first gateway that accepts it, as a load balancer would."""

        def _connect(self):
            self.port = next(each.gateway_port for each in order if not refuses((each.host, each.gateway_port)))
            return super()._connect()

    password = cluster.password("app")
    options = {"host": "127.0.0.1", "username": "app", "password": password, "protocol": 3}
    client = redis.Redis(connection_pool=redis.ConnectionPool(Balanced, retry=None, **options))

    def step(count):
        assert client.incr("b") == count + 1

    with Repeater(step):
        for each in list(order):
            each.restart()
            order.append(order.pop(0))
            wait_for(lambda each=each: cluster.info(each)["cluster_shard_copies"] == "3", 40, 0.2)


@pytest.mark.not_in_sample
def test_a_drained_node_lets_its_clients_leave_first(start, tmp_path):
    cluster = Recommended(start, tmp_path, 1, "--gateway-drain-timeout", 60)
    cluster.add()
    leaving = cluster.shard("b")[1]
    password = cluster.password("app")

    with notified((leaving.host, leaving.gateway_port), "AUTH", "app", password) as wire:
        assert cluster.call(leaving, "CLUSTER", "DRAIN") == "OK"
        wait_for(lambda: not wire.is_quiet(), 40)
        assert wire.read()[0] == b"MOVING"
        assert wire.is_quiet(1) and wire.call("INCR", "b") == 1

    leaving.wait_for_log("This node is drained, and leaves the cluster", 40)
    wait_for(lambda: not refuses((leaving.host, leaving.gateway_port)))


@pytest.mark.not_in_sample
def test_a_write_waits_if_the_replicas_leave_a_primary_in_a_planned_failover(start, tmp_path):
    cluster = Recommended(start, tmp_path, 2, "--enable-debug-command", "yes", "--cluster-node-timeout", 15_000)
    primary, successor, other = cluster.shard("b")
    password = cluster.password("app")
    # The successor gets no votes, so the pause lasts.
    cluster.call(successor, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", 6)
    cluster.call(successor, "CLUSTER", "FAILOVER")
    successor.wait_for_log("asks for votes in epoch")
    for replica in (successor, other):
        cluster.call(replica, "CONFIG", "SET", "masterauth", "wrong")
    cluster.call(primary, "CLIENT", "KILL", "TYPE", "replica")
    wait_for(lambda: "too-few-replicas" in cluster.info(primary)["cluster_findings"])

    with primary.wire() as wire:
        wire.call("AUTH", "app", password)
        wire.begin("SET", "b", 1)
        assert wire.is_quiet(0.5)
        cluster.call(successor, "CLUSTER", "FAILOVER", "TAKEOVER")

        reply = wire.read()
        assert isinstance(reply, Error) and reply.startswith("MOVED")
