"""Publish/subscribe: the replies are those of Redis, and messages arrive in order, whatever workers the clients have."""

import threading
from pathlib import Path

import pytest
import redis

from conversations import conversation
from replicas import connected_nodes, wait_for_replica
from wire import command, wait_for

WORKERS = [1, 4]


CONVERSATIONS = {
    "channels": [
        ("a", "SUBSCRIBE one two one", 3), ("b", "SUBSCRIBE one", 1), ("p", "PUBLISH one hello", 1), ("p", "PUBLISH two world", 1),
        ("p", "PUBLISH three nobody", 1), ("a", None, 2), ("b", None, 1), ("p", "PUBSUB NUMSUB one two three", 1),
        ("a", "UNSUBSCRIBE one none", 2), ("p", "PUBLISH one again", 1), ("b", None, 1), ("a", "UNSUBSCRIBE", 1), ("a", "UNSUBSCRIBE", 1),
        ("p", "PUBSUB CHANNELS", 1), ("p", "PUBSUB CHANNELS t*", 1), ("a", "GET key", 1),
    ],
    "patterns": [
        ("a", "PSUBSCRIBE news.*", 1), ("a", "SUBSCRIBE news.art", 1), ("b", "PSUBSCRIBE news.* n?ws.[ab]* \\news", 3),
        ("p", "PUBLISH news.art hello", 1), ("a", None, 2), ("p", "PUBSUB NUMPAT", 1), ("p", "PUBLISH news hello", 1),
        ("a", "PUNSUBSCRIBE news.* x", 2), ("a", "UNSUBSCRIBE", 1), ("p", "PUBLISH news.x hello", 1), ("a", "PUNSUBSCRIBE", 1),
    ],
    "shard channels": [
        ("a", "SSUBSCRIBE one two", 2), ("b", "SUBSCRIBE one", 1), ("p", "SPUBLISH one hello", 1), ("p", "PUBLISH one world", 1),
        ("a", None, 1), ("b", None, 1), ("p", "PUBSUB SHARDNUMSUB one two", 1), ("p", "PUBSUB NUMSUB one", 1), ("a", "SUNSUBSCRIBE one", 1),
        ("p", "PUBSUB SHARDCHANNELS", 1), ("a", "SUNSUBSCRIBE", 1), ("a", "SUNSUBSCRIBE", 1),
    ],
    "a subscriber may send few commands": [
        ("a", "SUBSCRIBE one", 1), ("a", "PING", 1), ("a", "PING text", 1), ("a", "GET key", 1), ("a", "CONFIG GET port*x", 1), ("a", "MULTI", 1),
        ("a", "PUBLISH one x", 1), ("a", "PSUBSCRIBE x*", 1), ("a", "RESET", 1), ("a", "GET key", 1), ("p", "PUBLISH one x", 1),
    ],
    "transactions": [
        ("a", "MULTI", 1), ("a", "SUBSCRIBE one", 1), ("a", "SET key value", 1), ("a", "EXEC", 1), ("p", "MULTI", 1), ("p", "PUBLISH one x", 1),
        ("p", "PUBLISH one y", 1), ("p", "EXEC", 1), ("a", None, 2), ("a", "PING", 1), ("a", "UNSUBSCRIBE", 1), ("a", "GET key", 1),
    ],
    "errors": [
        ("a", "SUBSCRIBE", 1), ("a", "PSUBSCRIBE", 1), ("a", "SSUBSCRIBE", 1), ("a", "PUBLISH one", 1), ("a", "PUBSUB", 1), ("a", "PUBSUB NOSUCH", 1),
        ("a", "PUBSUB NUMPAT x", 1), ("a", "PUBSUB CHANNELS a b", 1), ("a", "SPUBLISH one", 1),
    ],
    "replies that are switched off": [
        ("a", "CLIENT REPLY OFF", 0), ("a", "SUBSCRIBE one", 1), ("p", "PUBLISH one x", 1), ("a", None, 1), ("a", "PING", 0), ("a", "UNSUBSCRIBE one", 1),
        ("a", "CLIENT REPLY ON", 1), ("a", "CLIENT REPLY SKIP", 0), ("a", "SUBSCRIBE one", 1), ("a", "PING", 1),
    ],
}


@pytest.mark.parametrize("version", [2, 3])
@pytest.mark.parametrize("name", CONVERSATIONS)
def test_replies_are_those_of_redis(server, peer, name, version):
    steps = CONVERSATIONS[name]
    if version == 3 and name == "a subscriber may send few commands":
        # With RESP3, a subscriber may publish to itself. Redis 7.0 then sends the message before the reply.
        steps = [step for step in steps if step[:2] != ("a", "PUBLISH one x")]

    assert conversation(server, version, steps) == conversation(peer, version, steps)


def test_a_client_is_shown_as_a_subscriber(server, peer):
    def shown(node):
        with node.wire() as client, node.wire() as other:
            client.call("HELLO", "3")
            client.call("CLIENT", "SETNAME", "subscriber")
            for words in ("SUBSCRIBE a", "SUBSCRIBE b", "PSUBSCRIBE c*", "SSUBSCRIBE d"):
                client.call(*words.split())
            lists = [other.call("CLIENT", "LIST", "TYPE", kind).decode() for kind in ("pubsub", "normal")]
            fields = dict(field.split("=", 1) for field in lists[0].split())
            assert "name=subscriber" not in lists[1]
            info = other.call("INFO").decode()
            counts = [line for line in info.splitlines() if line.startswith(("pubsub_channels", "pubsub_patterns", "pubsubshard_channels"))]
            killed = other.call("CLIENT", "KILL", "TYPE", "pubsub")
            assert client.is_closed()
            wait_for(lambda: other.call("PUBSUB", "CHANNELS") == [], what="the subscriptions have ended")
            return {name: fields[name] for name in ("name", "flags", "sub", "psub", "ssub", "resp")}, counts, killed

    assert shown(server) == shown(peer)


def test_a_message_comes_before_later_replies(server):
    """The subscriber sends its command after the reply to PUBLISH."""
    with server.wire() as subscriber, server.wire() as publisher:
        subscriber.call("SUBSCRIBE", "channel")
        for number in range(300):
            assert publisher.call("PUBLISH", "channel", number) == 1
            subscriber.send(command("PING"))
            assert subscriber.read() == [b"message", b"channel", str(number).encode()]
            assert subscriber.read() == [b"pong", b""]


def test_a_new_subscriber_gets_no_old_message(server):
    with server.wire() as first, server.wire() as publisher:
        first.call("SUBSCRIBE", "channel")
        for number in range(200):
            assert publisher.call("PUBLISH", "channel", number) == 1
            with server.wire() as late:
                late.call("SUBSCRIBE", "channel")
                late.send(command("PING"))
                assert late.read() == [b"pong", b""]
            wait_for(lambda: publisher.call("PUBSUB", "NUMSUB", "channel") == [b"channel", 1], what="one subscriber is left")


def test_each_publishers_messages_arrive_in_order(server):
    """Many clients publish at the same time. Each subscriber gets every message once."""
    publishers, subscribers, count = 4, 12, 500
    channels = ["one", "two"]
    wires = [server.wire(timeout=30) for _ in range(subscribers)]
    for index, wire in enumerate(wires):
        if index % 3 == 0:
            wire.call("HELLO", "3")
        words = ["PSUBSCRIBE", "[ot]*"] if index % 2 else ["SUBSCRIBE", *channels]
        wire.send(command(*words))
        for _ in range(len(words) - 1):
            wire.read()
    receivers = []

    def publish(name):
        with server.wire(timeout=30) as wire:
            for start in range(0, count, 50):
                receivers.extend(
                    wire.pipeline([["PUBLISH", channels[number % 2], f"{name}:{number}"] for number in range(start, start + 50)])
                )

    threads = [threading.Thread(target=publish, args=[name]) for name in range(publishers)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    assert receivers == [subscribers] * (publishers * count)
    for wire in wires:
        messages = [wire.read()[-1].decode().split(":") for _ in range(publishers * count)]
        for name in range(publishers):
            assert [int(number) for publisher, number in messages if publisher == str(name)] == list(range(count))
        wire.close()


def test_a_slow_subscriber_is_disconnected(start, workers):
    node = start("apus", "--client-output-buffer-limit", "pubsub 1mb 0 0", workers=workers)
    with node.wire() as slow, node.wire() as quick, node.wire() as publisher:
        slow.call("SUBSCRIBE", "channel")
        quick.call("SUBSCRIBE", "channel")
        for _ in range(300):
            publisher.call("PUBLISH", "channel", "x" * 100_000)
            assert len(quick.read()[2]) == 100_000

        assert publisher.call("PUBSUB", "NUMSUB", "channel") == [b"channel", 1]


def test_client_list_shows_the_messages_that_a_subscriber_has_not_read(start, workers):
    node = start("apus", "--client-output-buffer-limit", "pubsub 0 0 0", workers=workers)
    with node.wire() as slow, node.wire() as publisher:
        slow.call("SUBSCRIBE", "channel")
        for _ in range(300):
            publisher.call("PUBLISH", "channel", "x" * 100_000)

        fields = dict(field.split(b"=") for field in publisher.call("CLIENT", "LIST", "TYPE", "pubsub").split())

        assert int(fields[b"omem"]) > 10_000_000
        assert fields[b"events"] == b"rw"


def test_redis_py(server):
    client = redis.Redis(port=server.port, protocol=3, decode_responses=True)
    listener = client.pubsub(ignore_subscribe_messages=True)
    found = []
    listener.subscribe(channel=lambda message: found.append(message["data"]))
    thread = listener.run_in_thread(sleep_time=0.01)
    try:
        wait_for(lambda: client.publish("channel", "hello") == 1, what="the client is subscribed")
        wait_for(lambda: found, what="the message has arrived")
        assert found == ["hello"]
    finally:
        thread.stop()
        thread.join()
        client.close()


def test_messages_reach_replicas_but_not_the_append_only_file(start, workers):
    primary, replica = connected_nodes(start, workers, "--appendonly", "yes", "--appendfsync", "always")
    with replica.wire() as subscriber:
        subscriber.call("SUBSCRIBE", "channel")
        subscriber.call("SSUBSCRIBE", "channel")
        primary.call("SET", "key", "value")
        primary.call("PUBLISH", "channel", "hello")
        primary.call("SPUBLISH", "channel", "shard")

        assert subscriber.read() == [b"message", b"channel", b"hello"]
        assert subscriber.read() == [b"smessage", b"channel", b"shard"]
    wait_for_replica(replica, primary)
    written = b"".join(path.read_bytes() for path in (primary.folder / "appendonlydir").glob("*.aof"))
    assert b"value" in written
    assert b"hello" not in written


@pytest.mark.apus_only
def test_a_message_does_not_overtake_a_transaction_that_waits_for_other_workers(server):
    with server.wire() as wire:
        commands = [("MULTI",), ("SUBSCRIBE", "c"), ("PUBLISH", "c", "m"), ("CLIENT", "LIST"), ("WAIT", 1, 1), ("EXEC",)]

        assert wire.pipeline(commands)[-1][0] == [b"subscribe", b"c", 1]
        assert wire.read() == [b"message", b"c", b"m"]


@pytest.mark.apus_only
def test_many_patterns_with_one_beginning_are_removed_quickly(server):
    with server.wire() as wire:
        wire.send(command("PSUBSCRIBE", *(f"*{number}" for number in range(60_000))))
        wire.until(b":60000\r\n")

        assert wire.call("RESET") == "RESET"


@pytest.mark.apus_only
def test_a_message_for_many_patterns_does_not_fill_the_memory(start, workers):
    node = start("apus", "--client-output-buffer-limit", "pubsub 2mb 0 0", workers=workers)
    with node.wire() as wire:
        wire.pipeline([("PSUBSCRIBE", f"[c{number}]") for number in range(400)])
        node.call("PUBLISH", "c", "small")
        assert {tuple(wire.read()[2:]) for _ in range(400)} == {(b"c", b"small")}
        node.call("PUBLISH", "c", "x" * (1 << 20))
        wait_for(lambda: node.call("PUBSUB", "NUMPAT") == 0)

    status = Path(f"/proc/{node.client().info()['process_id']}/status").read_text()
    peak_kilobytes = int(status.split("VmHWM:")[1].split()[0])
    assert peak_kilobytes < 250_000


def subscribers(node, count):
    wires = [node.wire() for _ in range(count)]
    for wire in wires:
        wire.call("SUBSCRIBE", "channel")
    return wires


@pytest.mark.apus_only
@pytest.mark.parametrize("count_of_workers", [1, 4])
def test_subscribers_that_do_not_read_share_one_copy_of_each_message(start, count_of_workers):
    node = start("apus", workers=count_of_workers)
    wires = subscribers(node, 100)
    before = node.peak_megabytes()
    messages = [bytes([number]) * size for number, size in enumerate([10, 5_000_000, 20, 30_000, 30_000, 5_000_000, 0])]

    node.wire().pipeline([("MULTI",), *[("PUBLISH", "channel", message) for message in messages], ("EXEC",)])

    assert [wires[0].read()[2] for _ in messages] == messages
    wires[1].send(command("PING"))
    assert [wires[1].read()[-1] for _ in range(len(messages) + 1)] == [*messages, b""]
    assert node.peak_megabytes() - before < 60, "the growth is about 40 MB, and each further copy would add 10"
    for wire in wires:
        wire.close()


@pytest.mark.apus_only
def test_a_publisher_waits_while_the_worker_of_a_subscriber_is_busy(start):
    node = start("apus", "--client-output-buffer-limit", "pubsub 8mb 0 0", workers=2)
    wires = subscribers(node, 2)  # Each worker has one of them.
    sleeper, publisher = node.wire(), node.wire()
    assert [wire.call("PING") for wire in (sleeper, publisher)] == ["PONG"] * 2

    sleeper.send(command("EVAL", "local start = os.clock() while os.clock() - start < 1 do end", 0))
    for _ in range(300):
        publisher.call("PUBLISH", "channel", "x" * 1_000_000)

    assert node.peak_megabytes() < 150
    for wire in (*wires, sleeper, publisher):
        wire.close()


@pytest.mark.apus_only
def test_patterns_that_cannot_match_do_not_slow_down_publishing(start, workers):
    node = start("apus", workers=workers)
    with node.wire() as subscriber, node.wire() as publisher:
        subscriber.send(command("PSUBSCRIBE", *(f"p{number}:*" for number in range(50_000))))
        assert [subscriber.read()[2] for _ in range(50_000)][-1] == 50_000
        before = node.cpu_seconds()

        assert publisher.pipeline([("PUBLISH", "p7x", "m")] * 10_000) == [0] * 10_000

        assert node.cpu_seconds() - before < 0.5, "trying each pattern would need 500 million matches"
