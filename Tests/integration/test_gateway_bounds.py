"""No kind of client sets the cost for the others: pipelines have a window, and each byte has an account."""

import contextlib

import pytest

from gateways import Cluster, ReadOnly, Repeater, SharedCluster, counter, fields, multi, start_member
from wire import command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]

#: The slot of database 8.
QUEUE_SLOT = 1032


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, "--single-shard-databases", 8, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def figure(node, name):
    return int(fields(node.call("INFO", "all"))[name])


def test_the_owner_holds_only_a_window_of_the_replies_to_a_pipeline(start, workers):
    cluster = Cluster([start_member(start, "--single-shard-databases", 8, workers=workers) for _ in range(3)])
    wire, value = cluster.connect(cluster.primaries[2]), b"v" * 100_000
    assert wire.pipeline([("SELECT", 8), ("SET", "k", value)]) == ["OK", "OK"]
    before = cluster.primaries[0].peak_megabytes()

    wire.send(command("GET", "k") * 1500)

    assert all(wire.read() == value for _ in range(1500))
    assert cluster.primaries[0].peak_megabytes() - before < 30


def test_a_pipeline_travels_together_again_after_a_redirect(cluster):
    source, target, entry = cluster.primaries
    wire = cluster.connect(entry)
    assert wire.pipeline([("SELECT", 8), ("RPUSH", "jobs", 0)]) == ["OK", 1]
    assert target.call("CLUSTER", "SETSLOT", QUEUE_SLOT, "IMPORTING", source.id) == "OK"
    assert source.call("CLUSTER", "SETSLOT", QUEUE_SLOT, "MIGRATING", target.id) == "OK"
    reads = figure(source, "total_reads_processed")

    replies = wire.pipeline([("EXISTS", "missing"), *(("RPUSH", "jobs", number) for number in range(1, 2000))])

    assert replies == [0, *range(2, 2001)]
    assert figure(source, "total_reads_processed") - reads < 200
    for node in source, target:
        node.call("CLUSTER", "SETSLOT", QUEUE_SLOT, "STABLE")


LOADS = {
    "a large value": [("SET", "{b}page", "x" * 12_000), ("GET", "{b}page")],
    "a pipeline": [("GET", "{b}page")] * 300,
    "all shards": multi("INCR {b}n", "INCR {c}n", ("SET", "{b}page", "x" * 12_000)),
    "a queue": [("SELECT", 8), *[("SET", "job", "x" * 100)] * 100],
    "a watch": [("WATCH", *(f"{{b}}{number}" for number in range(20)))],
    "a subscription": [("SUBSCRIBE", "news")],
}


@pytest.mark.parametrize("load", LOADS)
def test_the_heap_grows_as_the_accounts_do(cluster, load):
    owner, entry, count = cluster.primaries[0], cluster.primaries[2], 400

    def crowd(stack):
        for _ in range(count):
            stack.enter_context(entry.gateway.wire()).pipeline(LOADS[load])

    def size(node):
        heap = figure(node, "allocator_allocated") - figure(node, "mem_total_replication_buffers")
        return heap, figure(node, "mem_clients_normal")

    def sizes():
        return [size(owner), size(entry)]

    def unaccounted():
        """The greatest difference for one client."""
        pairs = zip(before, sizes(), strict=True)
        return max((heap - old_heap - (clients - old)) / count for (old_heap, old), (heap, clients) in pairs)

    # The first crowd fills the buffers that all clients share.
    with contextlib.ExitStack() as stack:
        crowd(stack)
        before = sizes()
        crowd(stack)

        wait_for(lambda: unaccounted() < 600, what=f"the accounts match: {unaccounted()} bytes are missing")
        if load != "a watch":
            assert (sizes()[0][1] - before[0][1]) / count < 2000


class TestConsumers:
    READ = ("XREADGROUP", "GROUP", "group", "me", "COUNT", 1, "BLOCK", 0, "STREAMS", "{b}", ">")

    @pytest.fixture
    def wire(self, cluster):
        wire = cluster.connect(cluster.primaries[2])
        for group in "group", "other":
            assert wire.call("XGROUP", "CREATE", "{b}", group, "$", "MKSTREAM") == "OK"
        return wire

    def served(self, consumers, count):
        wait_for(lambda: sum(not each.is_quiet(0.001) for each in consumers) >= count)
        return [each for each in consumers if not each.is_quiet(0.01)]

    def test_an_entry_wakes_one_of_each_group_and_all_readers(self, cluster, wire):
        entry, owner = cluster.primaries[2], cluster.primaries[0]
        group = [cluster.block(entry, *self.READ) for _ in range(30)]
        other = [cluster.block(entry, *self.READ[:2], "other", *self.READ[3:]) for _ in range(3)]
        readers = [cluster.block(entry, "XREAD", "BLOCK", 0, "STREAMS", "{b}", "$") for _ in range(3)]
        owner.call("CONFIG", "RESETSTAT")

        wire.call("XADD", "{b}", "*", "f", "v")

        assert self.served(group, 1) == group[:1] and self.served(other, 1) == other[:1]
        assert self.served(readers, 3) == readers
        assert figure(owner, "total_commands_processed") < 20

    def test_many_entries_reach_as_many_consumers(self, cluster, wire):
        group = [cluster.block(cluster.primaries[2], *self.READ) for _ in range(12)]

        wire.pipeline(multi(*[("XADD", "{b}", "*", "f", "v")] * 10))

        assert len({each.read()[0][1][0][0] for each in self.served(group, 10)}) == 10

    @pytest.mark.parametrize("end", ["DEL {b}", "XGROUP DESTROY {b} group"])
    def test_all_learn_of_the_end_of_their_group(self, cluster, wire, end):
        group = [cluster.block(cluster.primaries[2], *self.READ) for _ in range(4)]

        wire.call(*end.split())

        assert all(each.read().startswith(("NOGROUP", "UNBLOCKED")) for each in group)

    def test_those_of_an_entry_node_that_hangs_are_soon_passed_over(self, cluster, wire):
        hanging = cluster.replica(1)
        for _ in range(120):
            cluster.block(hanging, *self.READ)
        healthy = cluster.block(cluster.primaries[2], *self.READ)
        hanging.pause()

        wire.call("XADD", "{b}", "1-1", "f", "v")

        assert not healthy.is_quiet(4), "one after the other, they would take six seconds"

    def test_an_idle_one_gets_no_error_from_a_dying_node(self, cluster, wire):
        consumer = cluster.connect(cluster.primaries[2])
        assert not consumer.call(*self.READ[:7], 1200, *self.READ[8:])
        cluster.wait_for_replicas()
        forwarded = counter(cluster.primaries[2], "forwarded_commands")

        cluster.primaries[0].pause()
        consumer.begin(*self.READ)
        wait_for(lambda: counter(cluster.primaries[2], "forwarded_commands") > forwarded)
        cluster.primaries[0].kill()
        cluster.fail_over(0, "TAKEOVER")
        wait_for_value(b"1-1", lambda: wire.call("XADD", "{b}", "1-1", "f", "v"))

        assert consumer.read() == [[b"{b}", [[b"1-1", [b"f", b"v"]]]]]


class TestMessages:
    def received(self, node):
        return int(node.info().get("cluster_stats_messages_publish_received", 0))

    @contextlib.contextmanager
    def publishing(self, cluster):
        """Publishes until the filters are in use."""
        wire = cluster.connect(cluster.primaries[0])
        with Repeater(lambda _: wire.call("PUBLISH", "noise", 1), 20) as repeater:

            def is_spared():
                before = list(map(self.received, cluster.nodes))
                repeater.wait_for_steps()
                return list(map(self.received, cluster.nodes)) == before

            wait_for(is_spared, 30)
            yield

    def test_only_nodes_with_a_subscriber_get_one(self, cluster):
        publisher = cluster.connect(cluster.primaries[0])
        with cluster.primaries[1].wire() as direct, cluster.primaries[2].wire() as other:
            direct.call("PSUBSCRIBE", "ne?s")
            other.call("SUBSCRIBE", "weather")
            with self.publishing(cluster):
                before = [self.received(node) for node in cluster.nodes[2:]]

                publisher.pipeline([("PUBLISH", "news", number) for number in range(500)])

                assert [int(direct.read()[-1]) for _ in range(500)] == list(range(500))
                assert all(self.received(node) - old < 250 for node, old in zip(cluster.nodes[2:], before, strict=True))

    @pytest.mark.parametrize("kind", ["SUBSCRIBE", "PSUBSCRIBE"])
    def test_a_new_subscriber_misses_none(self, cluster, kind):
        with self.publishing(cluster), cluster.primaries[0].wire() as publisher:
            for number in range(150):
                with cluster.primaries[1].wire() as subscriber:
                    subscriber.call(kind, f"{number}:reply")
                    publisher.call("PUBLISH", f"{number}:reply", number)
                    assert int(subscriber.read()[-1]) == number

    def test_a_subscription_that_waits_splits_no_transaction_and_is_confirmed(self, cluster):
        with cluster.primaries[1].wire() as wire, cluster.primaries[1].wire() as mute:
            with self.publishing(cluster):
                pass
            cluster.primaries[0].pause()

            wire.send(b"".join(command(*each) for each in multi("SET {c} 1", "SUBSCRIBE fresh", "SET {c} 2")))
            mute.send(command("CLIENT", "REPLY", "OFF") + command("SUBSCRIBE", "other"))

            with ReadOnly(cluster.replica(1)).wire() as reader:
                assert wait_for(lambda: reader.call("GET", "{c}"), every=0.002) == b"2"
            assert mute.read() == [b"subscribe", b"other", 1]

    def test_a_subscriber_waits_only_briefly_for_a_publisher_that_hangs(self, cluster):
        with cluster.primaries[0].wire() as publisher, cluster.primaries[1].wire() as subscriber:
            with self.publishing(cluster):
                pass
            cluster.primaries[0].pause()

            assert subscriber.call("SUBSCRIBE", "late") == [b"subscribe", b"late", 1]

            publisher.send(command("PUBLISH", "late", "news"))
            cluster.primaries[0].resume()
            assert subscriber.read()[-1] == b"news"
