"""Client tracking: the messages are those of Redis, and no client keeps a value that has changed."""

import random
import threading
import time

import pytest

from conversations import conversation
from wire import Push, command, wait_for

WORKERS = [1, 4]

#: The client `a` tracks keys, and the client `w` writes.
CONVERSATIONS = {
    "keys that were read": [
        ("a", "CLIENT TRACKING ON", 1), ("w", "MSET k 1 l 2", 1), ("a", "GET k", 1), ("w", "SET l 3", 1), ("w", "SET k 2", 1), ("a", None, 1),
        ("w", "SET k 3", 1), ("a", "MGET k l none", 1), ("w", "DEL k", 1), ("a", None, 1), ("w", "SET none 1", 1), ("a", None, 1), ("a", "SET l 4", 2),
        ("a", "EXISTS k", 1), ("w", "RENAME l k", 1), ("a", None, 1), ("a", "SMEMBERS s", 1), ("w", "SADD s a", 1), ("a", None, 1),
    ],
    "all keys": [
        ("a", "CLIENT TRACKING ON", 1), ("a", "GET k", 1), ("w", "FLUSHALL", 1), ("a", None, 0), ("w", "SET k 1", 1), ("a", "GET k", 1), ("w", "FLUSHDB", 1),
    ],
    "OPTIN and OPTOUT": [
        ("a", "CLIENT TRACKING ON OPTIN", 1), ("a", "GET k", 1), ("w", "SET k 1", 1), ("a", "CLIENT CACHING YES", 1), ("a", "CLIENT TRACKINGINFO", 1),
        ("a", "GET k", 1), ("a", "CLIENT TRACKINGINFO", 1), ("w", "SET k 2", 1), ("a", None, 1), ("a", "CLIENT CACHING NO", 1), ("a", "CLIENT TRACKING OFF", 1),
        ("a", "CLIENT TRACKING ON OPTOUT", 1), ("a", "CLIENT CACHING NO", 1), ("a", "GET k", 1), ("w", "SET k 3", 1), ("a", "GET k", 1), ("w", "SET k 4", 1),
        ("a", None, 1), ("a", "CLIENT CACHING YES", 1), ("a", "CLIENT CACHING x", 1),
    ],
    "transactions": [
        ("a", "CLIENT TRACKING ON", 1), ("a", "MULTI", 1), ("a", "GET k", 1), ("a", "SET l 1", 1), ("a", "EXEC", 1), ("w", "MULTI", 1), ("w", "SET k 1", 1),
        ("w", "SET l 1", 1), ("w", "EXEC", 1), ("a", None, 1), ("a", "GET k", 1), ("a", "MULTI", 1), ("a", "INCR k", 1), ("a", "GET l", 1), ("a", "EXEC", 2),
    ],
    "prefixes": [
        ("a", "CLIENT TRACKING ON BCAST PREFIX user: PREFIX item:", 1), ("w", "SET other 1", 1), ("w", "SET user:1 1", 1), ("a", None, 1),
        ("w", "SET item:1 1", 1), ("a", None, 1), ("a", "SET user:2 1", 2), ("a", "CLIENT TRACKING ON BCAST PREFIX user:1", 1),
        ("a", "CLIENT TRACKING ON BCAST PREFIX x PREFIX xy", 1), ("a", "CLIENT TRACKING ON", 1), ("a", "CLIENT TRACKING OFF", 1), ("w", "SET user:1 2", 1),
        ("a", "CLIENT TRACKING ON BCAST NOLOOP", 1), ("a", "SET user:1 3", 1), ("w", "SET user:1 4", 1), ("a", None, 1), ("a", "CLIENT TRACKINGINFO", 1),
    ],
    "own changes": [
        ("a", "CLIENT TRACKING ON NOLOOP", 1), ("a", "GET k", 1), ("a", "SET k 1", 1), ("a", "GET k", 1), ("w", "SET k 2", 1), ("a", None, 1),
    ],
    "errors": [
        ("a", "CLIENT TRACKING", 1), ("a", "CLIENT TRACKING x", 1), ("a", "CLIENT TRACKING ON x", 1), ("a", "CLIENT TRACKING ON PREFIX x", 1),
        ("a", "CLIENT TRACKING ON REDIRECT x", 1), ("a", "CLIENT TRACKING ON REDIRECT 123456789", 1), ("a", "CLIENT TRACKING ON OPTIN OPTOUT", 1),
        ("a", "CLIENT TRACKING ON BCAST OPTIN", 1), ("a", "CLIENT CACHING YES", 1), ("a", "CLIENT TRACKING ON OPTIN", 1), ("a", "CLIENT TRACKING ON OPTOUT", 1),
        ("a", "CLIENT TRACKING ON BCAST", 1), ("a", "CLIENT GETREDIR", 1), ("a", "RESET", 1), ("a", "CLIENT GETREDIR", 1), ("a", "CLIENT TRACKINGINFO", 1),
    ],
}


@pytest.mark.parametrize("version", [2, 3])
@pytest.mark.parametrize("name", CONVERSATIONS)
def test_messages_are_those_of_redis(server, peer, name, version):
    steps = CONVERSATIONS[name]
    if version == 2:
        # Without RESP3 or a redirection, there are only replies.
        steps = [(client, words, 1) for client, words, _ in steps if words]

    assert conversation(server, version, steps) == conversation(peer, version, steps)


def test_redirected_messages(server, peer):
    def seen(node):
        with node.wire() as client, node.wire() as target, node.wire() as writer:
            number = target.call("CLIENT", "ID")
            target.call("SUBSCRIBE", "__redis__:invalidate")
            found = [client.call("CLIENT", "TRACKING", "ON", "REDIRECT", number), client.call("CLIENT", "GETREDIR") == number]
            client.call("MGET", "a", "b")
            writer.call("SET", "a", "1")
            found.append(target.read())
            writer.call("FLUSHALL")
            found.append(target.read())
            client.call("HELLO", "3")
            client.call("GET", "a")
            target.close()
            wait_for(lambda: f"id={number} " not in writer.call("CLIENT", "LIST").decode(), what="the target has disconnected")
            writer.call("SET", "a", "2")
            found.append((type(notice := client.read()), notice[0], notice[1] == number))
            flags = next(line for line in writer.call("CLIENT", "LIST").decode().splitlines() if f" redir={number} " in line)
            return found, flags.split(" flags=")[1].split()[0]

    assert seen(server) == seen(peer)


def test_keys_that_expire_or_are_evicted(start, workers):
    node = start("apus", "--maxmemory-policy", "allkeys-lru", workers=workers)
    with node.wire() as client, node.wire() as broadcast:
        client.call("HELLO", "3")
        broadcast.call("HELLO", "3")
        client.call("CLIENT", "TRACKING", "ON")
        broadcast.call("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "k")
        node.call("SET", "key", "1", "PX", "300")
        assert broadcast.read() == [b"invalidate", [b"key"]]
        assert client.call("GET", "key") == b"1"
        assert client.read() == [b"invalidate", [b"key"]]
        assert broadcast.read() == [b"invalidate", [b"key"]]

        node.call("SET", "kept", "1")
        assert broadcast.read() == [b"invalidate", [b"kept"]]
        assert client.call("GET", "kept") == b"1"
        node.call("CONFIG", "SET", "maxmemory", "1")
        assert client.read() == [b"invalidate", [b"kept"]]
        assert broadcast.read() == [b"invalidate", [b"kept"]]


def test_the_number_of_keys_is_limited(start, workers):
    node = start("apus", "--tracking-table-max-keys", "100", workers=workers)
    with node.wire() as client:
        client.call("HELLO", "3")
        client.call("CLIENT", "TRACKING", "ON")
        for number in range(300):
            client.send(command("GET", number))
        # 300 replies, and an invalidation for each of the 200 keys that are evicted from the tracking table.
        seen = [client.read() for _ in range(500)]
        assert len([message for message in seen if isinstance(message, Push)]) == 200
        assert "tracking_total_keys:100\r\n" in node.call("INFO", "stats").decode()

        node.call("CONFIG", "SET", "tracking-table-max-keys", "10")
        assert len([client.read() for _ in range(90)]) == 90


class Cache:
    """A client that keeps the values that it has read until it is told that they have changed."""

    def __init__(self, node, options):
        self.wire = node.wire(timeout=30)
        self.wire.call("HELLO", "3")
        self.values = {}
        assert self.wire.call("CLIENT", "TRACKING", "ON", *options) == "OK"

    def read(self):
        """Returns the next reply. Invalidation messages that arrive first remove their keys from the cache."""
        while isinstance(reply := self.wire.read(), Push):
            for key in reply[1]:
                self.values.pop(key.decode(), None)
        return reply

    def fetch(self, key):
        self.wire.send(command("GET", key))
        self.values[key] = self.read()


@pytest.mark.parametrize("options", [[], ["BCAST"]], ids=["keys", "BCAST"])
def test_no_client_keeps_an_old_value(server, options):
    """Clients of all workers read and change the same keys."""
    keys = [f"key:{number}" for number in range(1000)]
    caches = [Cache(server, options) for _ in range(8)]
    end = threading.Event()

    def write(seed):
        generator = random.Random(seed)
        with server.wire() as wire:
            while not end.wait(0.0005):
                wire.call(*generator.choice([("INCR", generator.choice(keys)), ("DEL", generator.choice(keys))]))

    writers = [threading.Thread(target=write, args=[seed]) for seed in range(3)]
    for writer in writers:
        writer.start()
    generator = random.Random(1)
    for _ in range(2000):
        generator.choice(caches).fetch(generator.choice(keys))
    end.set()
    for writer in writers:
        writer.join()

    for cache in caches:
        # The reply comes after all messages about earlier changes.
        cache.wire.send(command("ECHO", "end"))
        assert cache.read() == b"end"
        assert cache.values
        with server.wire() as wire:
            wire.call("HELLO", "3")
            assert {key: wire.call("GET", key) for key in cache.values} == cache.values
        cache.wire.close()


def test_a_redirection_applies_to_the_next_command_of_its_transaction(server):
    with server.wire() as client, server.wire() as target:
        number = target.call("CLIENT", "ID")
        target.call("SUBSCRIBE", "__redis__:invalidate")
        client.pipeline([("MULTI",), ("CLIENT", "TRACKING", "ON", "REDIRECT", number), ("GET", "a"), ("EXEC",)])

        server.call("SET", "a", 1)

        assert target.read() == [b"message", b"__redis__:invalidate", [b"a"]]


def tracker(server, *options):
    wire = server.wire()
    wire.call("HELLO", 3)
    assert wire.call("CLIENT", "TRACKING", "ON", *options) == "OK"
    return wire


@pytest.mark.apus_only
def test_an_expired_field_invalidates_its_hash(server):
    server.call("HSET", "hash", "a", 1, "b", 2)
    with tracker(server) as wire:
        wire.pipeline([("HPEXPIRE", "hash", 200, "FIELDS", 1, "a"), ("HGETALL", "hash")])

        assert wire.read() == [b"invalidate", [b"hash"]]


def test_an_invalidation_does_not_overtake_a_reply_that_waits_for_other_workers(server):
    with tracker(server) as wire:
        replies = wire.pipeline([("MULTI",), ("GET", "k"), ("SET", "k", 1), ("CLIENT", "LIST"), ("EXEC",)])

        assert not any(isinstance(reply, Push) for reply in replies)
        assert wire.read() == [b"invalidate", [b"k"]]


def test_an_invalidation_follows_the_reply_of_the_blocked_command_that_caused_it(server):
    with tracker(server) as wire:
        wire.call("LLEN", "target")
        wire.send(command("BLMOVE", "source", "target", "LEFT", "LEFT", 0))
        wait_for(lambda: server.client().info("clients")["blocked_clients"])
        server.call("LPUSH", "source", "a")

        assert [wire.read(), wire.read()] == [b"a", [b"invalidate", [b"target"]]]


def test_bcast_covers_the_next_command_of_the_same_pipeline(server):
    with server.wire() as wire:
        wire.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON", "BCAST"), ("SET", "k", 1)])

        assert wire.read() == [b"invalidate", [b"k"]]


@pytest.mark.apus_only
def test_noloop_reports_the_change_of_a_blocked_client_that_the_tracker_has_served(server):
    with tracker(server, "NOLOOP") as wire, server.wire() as mover:
        mover.send(command("BLMOVE", "source", "target", "LEFT", "LEFT", 0))
        wait_for(lambda: server.client().info("clients")["blocked_clients"])
        wire.pipeline([("LLEN", "target"), ("LPUSH", "source", "a")])

        assert wire.read() == [b"invalidate", [b"target"]]


@pytest.mark.apus_only
def test_a_blocked_read_is_tracked_after_it_was_served(server):
    with tracker(server) as wire:
        wire.send(command("XREAD", "BLOCK", 0, "STREAMS", "stream", "$"))
        wait_for(lambda: server.client().info("clients")["blocked_clients"])
        server.call("XADD", "stream", "*", "a", 1)
        while isinstance(wire.read(), Push):
            pass
        server.call("XADD", "stream", "*", "a", 2)

        assert wire.read() == [b"invalidate", [b"stream"]]


@pytest.mark.apus_only
@pytest.mark.not_in_sample
def test_many_prefixes_are_checked_quickly(server):
    tracker(server, "BCAST", *(word for number in range(100_000) for word in ("PREFIX", f"{number:06}"))).close()


def test_a_refused_command_ends_client_caching(server):
    with tracker(server, "OPTOUT") as wire:
        wire.pipeline([("CLIENT", "CACHING", "NO"), ("GET",), ("GET", "k")])
        server.call("SET", "k", 1)

        assert wire.read() == [b"invalidate", [b"k"]]


@pytest.mark.apus_only
@pytest.mark.alone
def test_a_full_tracking_table_does_not_become_slower(start):
    seconds = []
    node = start("apus", "--tracking-table-max-keys", "190000", workers=1)
    with node.wire() as wire:
        wire.call("CLIENT", "TRACKING", "ON")
        for batch in range(32):
            begin = node.cpu_seconds()
            wire.call("EXISTS", *(f"{batch}:{number}" for number in range(10_000)))
            seconds.append(node.cpu_seconds() - begin)

    assert min(seconds[-4:]) < 3 * max(seconds[19:21])


@pytest.mark.apus_only
def test_an_invalidation_does_not_overtake_the_reply_of_a_long_command(start, workers):
    node = start("apus", "--tracking-table-max-keys", 1, workers=workers)
    node.call("EVAL", "for i = 1, 300000 do redis.call('RPUSH', 'list', i) end", 0)
    with node.wire(timeout=60) as sorter, node.wire() as other:
        for wire in sorter, other:
            wire.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON")])

        sorter.send(command("SORT_RO", "list", "ALPHA", "LIMIT", 0, 1))
        time.sleep(0.01)
        other.pipeline([("GET", f"key:{number}") for number in range(100)])

        assert sorter.read() == [b"1"]


@pytest.mark.parametrize("change", ["SET k 2", "FLUSHALL"])
def test_the_invalidation_for_an_own_change_arrives_with_its_reply(server, change):
    with server.wire() as wire:
        wire.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"]])
        for _ in range(100):
            wire.call("GET", "k")

            assert wire.call(*change.split()) == "OK"
            assert wire.buffer.startswith(b">2\r\n$10\r\ninvalidate\r\n")
            wire.read()
