"""Clients and transactions that use a key while MIGRATE sends it, and clients that use other keys meanwhile."""

import re
import socket
import threading
import time

import pytest

from migration import answers, target
from wire import Closed, Error, Null, command, wait_for, wait_for_value

BUSY = Error("ERR Target instance replied with error: BUSYKEY Target key name already exists.")


@pytest.mark.apus_only
class TestWhileItWaits:
    """Commands that use the key wait, as do FLUSHALL and SWAPDB. In Redis and Valkey, all clients wait."""

    @pytest.fixture
    def may_answer(self):
        return threading.Event()

    @pytest.fixture
    def pending(self, held, may_answer):
        """Like `held`, but the target answers after 0.6 seconds."""
        threading.Timer(0.6, may_answer.set).start()
        return held

    @pytest.fixture
    def held(self, server, target, may_answer):
        """A MIGRATE of {t}key whose target answers when `may_answer` is set. Returns the connection."""
        def answer_late(target, connection):
            target.receive(connection)
            may_answer.wait()
            connection.sendall(b"+OK\r\n")

        other = target(answer_late)
        server.call("SET", "{t}key", "old")
        server.call("SET", "{t}other", "v")
        wire = server.wire()
        wire.send(command("MIGRATE", "127.0.0.1", other.port, "{t}key", 0, 30_000, "REPLACE"))
        wait_for(lambda: other.received.endswith(b"REPLACE\r\n"), what="the key was sent")
        yield wire
        may_answer.set()
        wire.close()

    def test_other_clients_are_served(self, server, held, may_answer):
        with server.wire() as wire:
            for _ in range(100):
                assert wire.call("GET", "{t}other") == b"v"
                assert wire.call("SET", "{t}third", "v") == "OK"
                assert wire.call("DBSIZE") in (2, 3)
            assert sorted(wire.call("KEYS", "*")) == [b"{t}key", b"{t}other", b"{t}third"]

        may_answer.set()
        assert held.read() == "OK"

    WAITING = [
        ("GET", "{t}key"), ("SET", "{t}key", "new"), ("APPEND", "{t}key", "new"), ("MGET", "{t}other", "{t}key"),
        ("EXISTS", "{t}key"), ("FLUSHALL",), ("SWAPDB", "0", "1"), ("RENAME", "{t}other", "{t}key"),
    ]
    AFTERWARDS = [Null("null bulk"), "OK", 3, [b"v", Null("null bulk")], 0, "OK", "OK", "OK"]

    @pytest.mark.parametrize("arguments, expected", list(zip(WAITING, AFTERWARDS)), ids=[" ".join(call) for call in WAITING])
    def test_a_client_that_uses_the_key_waits_until_it_is_gone(self, server, held, may_answer, arguments, expected):
        with server.wire() as wire:
            wire.send(command(*arguments))
            assert wire.is_quiet(0.2)

            may_answer.set()
            assert held.read() == "OK"
            assert wire.read() == expected

    def test_exec_waits_for_the_key_but_queueing_does_not(self, server, held, may_answer):
        with server.wire() as wire:
            assert wire.call("MULTI") == "OK"
            assert wire.call("INCR", "{t}counter") == "QUEUED"
            assert wire.call("SETNX", "{t}key", "new") == "QUEUED"
            wire.send(command("EXEC"))
            assert wire.is_quiet(0.2)

            may_answer.set()
            assert held.read() == "OK"
            assert wire.read() == [1, 1]

    def test_a_watched_key_that_is_moved_cancels_the_transaction(self, server, start):
        other = start("redis")
        with server.wire() as wire:
            server.call("SET", "key", "v")
            wire.call("WATCH", "key")
            assert server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 5000) == "OK"
            wire.call("MULTI")
            wire.call("PING")
            assert wire.call("EXEC") == Null("null array")

    def test_a_second_call_does_not_send_the_key_again(self, server, pending, start):
        other = start("redis")

        assert server.call("MIGRATE", "127.0.0.1", other.port, "{t}key", 0, 5000) == "NOKEY"

        assert other.call("DBSIZE") == 0
        assert pending.read() == "OK"

    def test_replies_after_migrate_are_in_order(self, server, pending):
        pending.send(command("SET", "{t}key", "mine") + command("GET", "{t}key") + command("GET", "{t}other") + command("PING"))

        assert [pending.read() for _ in range(5)] == ["OK", "OK", b"mine", b"v", "PONG"]

    def test_the_key_is_moved_even_if_the_client_disconnects(self, server, pending):
        pending.close()
        with server.wire() as wire:
            assert wire.call("GET", "{t}key") == Null("null bulk")

    def test_the_key_is_moved_even_if_the_client_is_killed(self, server, held, may_answer):
        with server.wire() as wire:
            own = wire.call("CLIENT", "ID")
            for line in wire.call("CLIENT", "LIST").decode().splitlines():
                if "cmd=migrate" in line:
                    identifier = re.search(r"id=(\d+)", line)[1]
                    assert int(identifier) != own
                    assert wire.call("CLIENT", "KILL", "ID", identifier) == 1
            may_answer.set()
            assert wire.call("GET", "{t}key") == Null("null bulk")
        with pytest.raises(Closed):
            held.read()

    def test_waiting_clients_can_disconnect(self, server, pending):
        for _ in range(20):
            with server.wire() as wire:
                wire.send(command("GET", "{t}key"))
        assert pending.read() == "OK"
        assert server.call("GET", "{t}key") == Null("null bulk")

    def test_a_waiting_blmove_to_the_key_is_served_after_the_migration(self, server, target):
        """Otherwise MIGRATE would remove an element that it has not sent."""
        may_answer = threading.Event()

        def answer_late(target, connection):
            target.receive(connection)
            may_answer.wait(10)
            connection.sendall(b"+OK\r\n")

        other = target(answer_late)
        server.call("RPUSH", "{t}key", "old")
        with server.wire() as mover, server.wire() as carrier:
            mover.send(command("BLMOVE", "{t}source", "{t}key", "LEFT", "RIGHT", 0))
            wait_for_value(1, lambda: server.client().info("clients")["blocked_clients"])
            carrier.send(command("MIGRATE", "127.0.0.1", other.port, "{t}key", 0, 9000, "REPLACE"))
            wait_for(lambda: other.received.endswith(b"REPLACE\r\n"), what="the key was sent")

            server.call("RPUSH", "{t}source", "new")
            assert mover.is_quiet(0.1)
            may_answer.set()

            assert (carrier.read(), mover.read()) == ("OK", b"new")
        assert b"old" in other.received and b"new" not in other.received
        assert server.call("LRANGE", "{t}key", 0, -1) == [b"new"]
        assert server.call("EXISTS", "{t}source") == 0

    def test_with_copy_writes_do_not_wait(self, server, target):
        other = target(answers(b"+OK\r\n", after=0.5))
        server.call("SET", "key", "old")
        with server.wire() as wire:
            wire.send(command("MIGRATE", "127.0.0.1", other.port, "key", 0, 5000, "COPY", "REPLACE"))
            wait_for(lambda: other.received.endswith(b"REPLACE\r\n"), what="the key was sent")

            assert server.call("SET", "key", "new") == "OK"
            assert wire.is_quiet(0.1)
            assert wire.read() == "OK"
        assert server.call("GET", "key") == b"new"

    def test_no_increment_is_lost_while_a_key_moves_back_and_forth(self, server, start):
        """Each increment is answered once and counted once, on either server."""
        other = start("redis")
        done = threading.Event()
        counts = []

        def count():
            with server.wire() as wire:
                mine = 0
                while not done.is_set():
                    wire.call("INCR", "{t}counter")
                    mine += 1
                counts.append(mine)

        threads = [threading.Thread(target=count) for _ in range(4)]
        for thread in threads:
            thread.start()
        moved = 0
        until = time.monotonic() + 2
        while time.monotonic() < until:
            assert server.call("MIGRATE", "127.0.0.1", other.port, "{t}counter", 0, 5000, "REPLACE") in ("OK", "NOKEY")
            moved += int(other.call("GETDEL", "{t}counter") or 0) if other.call("EXISTS", "{t}counter") else 0
        done.set()
        for thread in threads:
            thread.join()
        left = server.call("GET", "{t}counter")
        assert moved + (0 if isinstance(left, Null) else int(left)) == sum(counts)
        assert len(counts) == 4 and moved > 0


class TestInTransactions:
    def test_the_reply_of_migrate_is_in_order_in_a_transaction(self, server, start):
        other = start("redis")
        with server.wire() as wire:
            wire.call("MULTI")
            calls = [
                ("SET", "{t}a", "1"), ("MIGRATE", "127.0.0.1", other.port, "{t}a", 0, 5000), ("EXISTS", "{t}a"),
                ("MIGRATE", "127.0.0.1", other.port, "{t}a", 0, 5000), ("SET", "{t}a", "2"),
                ("MIGRATE", "127.0.0.1", other.port, "{t}a", 0, 5000), ("GET", "{t}a"),
            ]
            assert [wire.call(*call) for call in calls] == ["QUEUED"] * len(calls)

            assert wire.call("EXEC") == ["OK", "OK", 0, "NOKEY", "OK", BUSY, b"2"]
        assert other.call("GET", "{t}a") == b"1"

    def test_keys_of_several_slots_can_be_moved_in_one_transaction(self, server, start):
        other = start("redis")
        keys = [f"key:{number}" for number in range(10)]
        with server.wire() as wire:
            wire.call("MULTI")
            for key in keys:
                wire.call("SET", key, "v")
            wire.call("MIGRATE", "127.0.0.1", other.port, "", 0, 5000, "KEYS", *keys)
            wire.call("DBSIZE")
            assert wire.call("EXEC") == ["OK"] * 11 + [0]
        assert other.call("DBSIZE") == 10


@pytest.mark.apus_only
class TestTransactionsThatWait:
    """The commands after MIGRATE run when the target has answered, under the conditions of that moment."""

    def begin(self, server, target):
        """Runs MIGRATE and SET {t}other in a transaction. The target answers after 0.5 seconds."""
        other = target(answers(b"+OK\r\n", after=0.5))
        wire = server.wire()
        assert wire.call("SET", "{t}key", "v") == "OK"
        wire.call("MULTI")
        wire.call("MIGRATE", "127.0.0.1", other.port, "{t}key", 0, 5000, "REPLACE")
        wire.call("SET", "{t}other", "new")
        wire.send(command("EXEC"))
        wait_for(lambda: other.received.endswith(b"REPLACE\r\n"), what="the key was sent")
        return wire

    def test_a_pause_holds_the_next_write_back(self, server, target):
        with self.begin(server, target) as wire:
            assert server.call("CLIENT", "PAUSE", 1200, "WRITE") == "OK"
            assert wire.is_quiet(0.8)
            assert wire.read() == ["OK", "OK"]
        assert server.call("GET", "{t}other") == b"new"

    def test_a_slot_that_was_lost_refuses_the_next_write(self, start, workers, target):
        node = start("apus", cluster=True, workers=workers)
        node.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_for(lambda: node.call("SET", "{t}x", "1") == "OK", what="the node serves its slots")
        with self.begin(node, target) as wire:
            slot = node.call("CLUSTER", "KEYSLOT", "{t}key")
            assert node.call("CLUSTER", "DELSLOTS", slot) == "OK"
            migrated, refused = wire.read()
        assert migrated == "OK"
        assert refused.startswith("CLUSTERDOWN")


@pytest.mark.apus_only
def test_swapdb_after_migrate_in_a_transaction_waits_for_a_long_command(start, workers):
    node = start("apus", "--proto-max-bulk-len", "64gb", workers=workers)
    node.call("MSET", "key", 1, "a", "x" * 80_000, "b", "y" * 80_000)
    with socket.create_server(("127.0.0.1", 0)) as silent, node.wire() as mover, node.wire(timeout=60) as reader:
        mover.pipeline([("MULTI",), ("MIGRATE", *silent.getsockname(), "key", 0, 5000), ("SWAPDB", 0, 1)])
        mover.send(command("EXEC"))
        with silent.accept()[0]:
            reader.send(command("LCS", "a", "b", "LEN"))
            reader.is_quiet(0.03)
        reader.read()

        assert mover.read()[1] == "OK"
        assert mover.pipeline([("SELECT", 1), ("STRLEN", "a")])[1] == 80_000
