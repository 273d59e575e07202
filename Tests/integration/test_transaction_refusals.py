"""A full disk, a silent home, a client that leaves or a node that leaves harms no other key or client."""

import resource
import time

import pytest

from gateways import Cluster, SharedCluster, counter, fields, is_error, multi, start_member
from open_transactions import states, wait_for_no_records
from wire import command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
INCREMENT = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1"


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 3, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def client_count(node):
    return int(fields(node.call("INFO", "clients"))["connected_clients"])


def test_a_full_home_refuses_a_multi_whose_script_runs_there(cluster):
    home, _, entry = cluster.primaries
    home.call("CONFIG", "SET", "maxmemory", 1)

    reply = cluster.connect(entry).pipeline(multi("INCR {c}", ("EVAL", INCREMENT, 1, "{b}")))[-1]

    assert is_error(reply, "EXECABORT Transaction discarded because of: OOM")
    assert entry.gateway.call("EXISTS", "{b}", "{c}") == 0


@pytest.mark.parametrize("shard", [0, 1])
def test_a_transaction_is_whole_or_absent_after_a_full_disk_and_a_restart(start, workers, shard):
    options = ("--appendonly", "yes", "--appendfsync", "always", "--gateway-timeout", 3000)
    cluster = Cluster([start_member(start, *options, workers=workers) for _ in range(3)])
    full, entry = cluster.primaries[shard], cluster.primaries[2].gateway
    assert entry.call("MSET", "{b}", 0, "{c}", 0, "{b}fill", "x" * 200_000, "{c}fill", "x" * 200_000) == "OK"
    wait_for_no_records(cluster)
    assert full.call("SET", ("{b}", "{c}")[shard], 0) == "OK"  # Its reply proves that the file has all records.
    resource.prlimit(full.process.pid, resource.RLIMIT_FSIZE, (100_000, resource.RLIM_INFINITY))

    assert is_error(entry.call("EVAL", INCREMENT, 2, "{b}", "{c}"))
    time.sleep(1.5)  # The participant asks the home after a second.
    assert b"1" not in (cluster.primaries[0].call("GET", "{b}"), cluster.primaries[1].call("GET", "{c}"))
    full.kill()
    full.start()

    wait_for_value([b"0", b"0"], lambda: entry.call("MGET", "{b}", "{c}"), 30)


def test_a_full_disk_hides_only_the_keys_that_it_lacks(start, workers):
    node = start("apus", "--appendonly", "yes", "--appendfsync", "always", workers=workers)
    assert node.call("MSET", "saved", 1, "changed", 1, "fill", "x" * 200_000) == "OK"
    resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (100_000, resource.RLIM_INFINITY))
    with node.wire() as writer:
        writer.send(command("INCR", "changed"))
        assert writer.is_closed(10)

    time.sleep(0.5)  # Each worker closes the clients that wait for the disk, until it has heard of the failure.
    assert is_error(node.call("GET", "changed"), "MISCONF") and node.call("GET", "saved") == b"1"
    assert is_error(node.call("EVAL", "return redis.call('GET', 'changed')", 0), "TRYAGAIN")

    resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY,) * 2)
    wait_for_value(b"2", lambda: node.call("GET", "changed"))


class TestSilentHome:
    def test_a_command_on_a_locked_key_names_the_home_and_the_node_has_a_finding(self, cluster):
        home, participant, entry = cluster.primaries
        with cluster.undecided(cluster.connect(entry)):
            participant.call("CONFIG", "SET", "gateway-timeout", 1000)

            for port in participant, entry.gateway:
                assert is_error(reply := port.call("GET", "{c}"), "CLUSTERDOWN") and f":{home.port} " in reply
            wait_for(lambda: "stuck-transaction" in participant.info()["cluster_findings"])
        wait_for(lambda: "stuck-transaction" not in participant.info()["cluster_findings"])

    @pytest.mark.parametrize("count", [1, 10_000])
    def test_clients_that_leave_free_their_places_and_write_nothing(self, cluster, count):
        _, participant, entry = cluster.primaries
        with cluster.undecided(wire := cluster.connect(entry)):
            leaving = [port.wire() for port in (participant, participant.gateway, entry.gateway)]
            for client in leaving:
                client.send(command("SET", "{c}", 100) * count)
            wait_for_value(3, lambda: counter(participant, "commands_awaiting_reservations"))

            for client in leaving:
                client.close()

            wait_for_value((1, 2), lambda: (client_count(participant), client_count(entry)))
            wait_for_value(0, lambda: counter(participant, "commands_awaiting_reservations"))
        assert (wire.read(), wire.call("GET", "{c}")) == ([2, 2], b"2")


def test_a_reset_node_has_no_locks_and_no_clients_on_its_gateway(start, workers):
    cluster = Cluster([start_member(start, "--appendonly", "yes", workers=workers) for _ in range(5)])
    leaving = cluster.replica(1)
    leaving.wait_for_rewrite()
    with cluster.connections:
        subscriber, consumer = cluster.connect(leaving), cluster.block(leaving, "BLPOP", "{a}jobs", 0)
        subscriber.call("SUBSCRIBE", "news")
        with cluster.undecided(cluster.connect(cluster.primaries[2])):
            wait_for_value(["reserved"], lambda: states(leaving))

            assert leaving.call("CLUSTER", "RESET", "HARD") == "OK"

            wait_for_value([], lambda: states(leaving))
        assert subscriber.is_closed(10) and consumer.is_closed(10)
    with leaving.gateway.wire() as wire:
        assert is_error(wire.read(), "ERR The gateway is not available: this node has left")
    leaving.restart()
    assert (states(leaving), leaving.call("FLUSHALL")) == ([], "OK")


def test_forgetting_a_dead_home_frees_the_keys(start, workers):
    options = ("--cluster-require-full-coverage", "no")
    cluster = Cluster([start_member(start, *options, workers=workers) for _ in range(3)])
    home, participant, entry = cluster.primaries
    identifier = home.id
    with cluster.connections, cluster.undecided(cluster.connect(entry)):
        # Until then, the entry node can still abort the script by itself.
        wait_for_value(["reserved"], lambda: states(participant))
        home.kill()
        wait_for(lambda: "stuck-transaction" in participant.info()["cluster_findings"])

        assert participant.call("CLUSTER", "FORGET", identifier) == "OK"

        wait_for_value([], lambda: states(participant))
        wait_for_value(b"1", lambda: participant.call("GET", "{c}"))
