"""The rights that CLUSTER MIGRATION needs, and its replies. test_redis_migration.py tests the moves themselves."""

import random
import socket
import time

import pytest

import differential
from nodes import free_port, join
from test_redis_migration import (
    OPTIONS,
    SLOT,
    begin,
    form,
    move,
    tagged,
    tasks,
    wait_for_task,
)
from wire import Closed, command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


def ask_with_password(node, *words):
    with node.wire() as wire:
        return wire.pipeline([("AUTH", "word"), words])[1]


@pytest.fixture
def known(start):
    """A node of Apus, a member of Redis, and its secret. Redis sends it to the port that Apus announces."""
    with socket.create_server(("127.0.0.1", free_port())) as server:
        server.settimeout(20)
        source = start("apus", "--cluster-announce-port", server.getsockname()[1], cluster=True)
        target = start("redis8", cluster=True)
        source.add_slots(0, 16383)
        target.meet(source)
        wait_for(
            lambda: isinstance(target.call("CLUSTER", "MIGRATION", "IMPORT", 0, 0), bytes), what="Redis knows the owner"
        )
        with server.accept()[0] as connection:
            secret = connection.recv(200).split(b"\r\n")[6]
    target.call("CLUSTER", "MIGRATION", "CANCEL", "ALL")
    wait_for(lambda: source.call("AUTH", "internal connection", secret) == "OK", what="Apus knows the secret")
    wait_for_value("ok", lambda: source.info()["cluster_state"])
    return source, target, secret


class TestAccess:
    def test_the_secret_replaces_a_password_only_if_a_directive_allows_it(self, start):
        source, target = form(start, ["apus", "redis8"])
        source.call("SET", tagged("key"), 1)
        source.call("CONFIG", "SET", "requirepass", "word")

        identifier = begin(target, SLOT, SLOT)

        wait_for_task(target, identifier, lambda task: "cluster-trust-internal-secret" in task["last_error"])
        assert ask_with_password(source, "CONFIG", "SET", "cluster-trust-internal-secret", "yes") == "OK"
        wait_for_task(target, identifier, lambda task: task["state"] == "completed")
        assert target.call("GET", tagged("key")) == b"1"

    def test_the_secret_does_not_add_to_the_rights_of_the_default_user(self, known):
        node, _, secret = known
        node.call("ACL", "SETUSER", "default", "-cluster|syncslots")

        assert node.call("AUTH", "internal connection", secret).startswith("NOPERM")

    def test_a_connection_with_the_secret_runs_no_other_command(self, known):
        node, _, secret = known
        node.call("CONFIG", "SET", "cluster-trust-internal-secret", "yes", "requirepass", "word")

        with node.wire() as wire:
            assert wire.call("AUTH", "internal connection", "0" * 40) == "WRONGPASS invalid internal password"
            assert wire.call("AUTH", "internal connection", secret) == "OK"
            for words in ("GET", "key"), ("CONFIG", "SET", "requirepass", ""), ("CLUSTER", "NODES", "x"):
                assert wire.call(*words) == "ERR This connection can only be used for a slot migration"

    def test_apus_needs_no_password_of_redis_but_masterauth_for_apus(self, start):
        first, second, target = form(start, ["redis8", "apus", "apus"])
        for node in first, second:
            node.call("CONFIG", "SET", "requirepass", "word")

        wait_for_task(target, begin(target, 0, 0), lambda task: task["state"] == "completed")
        identifier = begin(target, 6000, 6000)

        wait_for_task(target, identifier, lambda task: "NOAUTH" in task["last_error"])
        target.call("CONFIG", "SET", "masterauth", "word")
        wait_for_task(target, identifier, lambda task: task["state"] == "completed")

    def test_an_announced_client_address_does_not_become_the_secret_of_redis(self, start):
        source, target = nodes = [start("redis8", *OPTIONS, cluster=True) for _ in range(2)]
        join(nodes)
        secret = source.call("DEBUG", "INTERNAL_SECRET")
        nodes.append(start("apus", "--cluster-announce-client-ipv4", "0.0.0.1", cluster=True))

        nodes[2].meet(source)

        wait_for(lambda: all(len(node.nodes()) == 3 and node.info()["cluster_state"] == "ok" for node in nodes))
        move(source, target, SLOT, SLOT)
        assert source.call("DEBUG", "INTERNAL_SECRET") == secret


class TestReplies:
    def test_errors_are_those_of_redis(self, start):
        pair = []
        for kind in "apus", "redis8":
            nodes = form(start, [kind] * 3, "--cluster-require-full-coverage", "no")
            nodes[0].call("CLUSTER", "DELSLOTS", 100)
            pair.append(nodes)
        lines = """
            | IMPORT | IMPORT 1 | IMPORT 1 2 3 | IMPORT a b | IMPORT -1 2 | IMPORT 0 16384 | IMPORT +1 2 | IMPORT 01 2
            | IMPORT 5 1 | IMPORT 1 5 3 7 | IMPORT 8 9 1 8 | IMPORT 5 1 a b | IMPORT 1 2 | IMPORT 99 101
            | IMPORT 6000 12000 | IMPORT 1 1 6000 6000 | STATUS | STATUS x | STATUS ID | STATUS ID x | STATUS all
            | STATUS ALL x | STATUS x y z | CANCEL | CANCEL ALL | CANCEL ID x | CANCEL ID | CANCEL ALL x | CANCEL x
            | x y
        """
        calls = [f"CLUSTER MIGRATION {line}" for line in lines.split("|")] + [("AUTH", "internal connection", "x")]
        firsts = [nodes[0] for nodes in pair]
        differential.assert_same_replies(firsts, calls)

        for first, second, _ in pair:
            second.pause()
            begin(first, 6000, 6010)
        differential.assert_same_replies(
            firsts, ["CLUSTER MIGRATION IMPORT 6010 6020", "CLUSTER MIGRATION IMPORT 12000 12000"]
        )
        differential.assert_same_replies(firsts, ["CLUSTER MIGRATION CANCEL ALL"])
        for first, _, third in pair:
            wait_for_value(
                "OK", lambda first=first, third=third: first.call("CLUSTER", "SETSLOT", 0, "MIGRATING", third.id)
            )
        differential.assert_same_replies(firsts, ["CLUSTER MIGRATION IMPORT 12000 12000"])

    def test_random_requests_of_a_target_change_nothing(self, known):
        node, member, secret = known
        node.call("SET", tagged("key"), 1)
        generator = random.Random(seed := differential.SEED)
        ids = [member.id, node.id, "a" * 40, "A" * 40, ""]
        words = [*ids, 0, 1, SLOT, 16383, 16384, -1, 2**63 - 1, -(2**63), 2**64]
        words += ["NODE-ID", "CAPA", "wait-stream-eof", b"\xff\r\n"]

        for _ in range(150):
            data = b"" if generator.random() < 0.3 else command("CLUSTER", "SYNCSLOTS", "CONF", "NODE-ID", member.id)
            if generator.random() < 0.3:
                data += command("CLUSTER", "SYNCSLOTS", "SYNC", "b" * 40, SLOT, SLOT)
            for _ in range(generator.randrange(1, 5)):
                name = generator.choice(["CONF", "SYNC", "RDBCHANNEL", "EXPORT", "ACK", "STREAM-EOF"])
                data += command("CLUSTER", "SYNCSLOTS", name, *generator.choices(words, k=generator.randrange(8)))
            if generator.random() < 0.3:
                place = generator.randrange(len(data))
                data = data[:place] + generator.randbytes(2) + data[place + generator.randrange(9) :]
            with node.wire() as wire:
                assert wire.call("AUTH", "internal connection", secret) == "OK", seed
                wire.send(data)
                wire.finish()
                try:
                    wire.until_closed()
                except (Closed, ConnectionError):
                    pass

        assert node.call("INCR", tagged("key")) == 2, seed
        assert {task["state"] for task in tasks(node)} <= {"failed", "canceled"}, seed

    def test_random_confirmations_of_a_target_leave_the_slots_with_their_owner(self, known):
        node, member, secret = known
        node.call("SET", tagged("key"), 1)
        node.call("CONFIG", "SET", "cluster-slot-migration-write-pause-timeout", 50)
        generator = random.Random(seed := differential.SEED)
        words = ["wait-stream-eof", "streaming-buffer", "", 0, -1, 2**63 - 1, -(2**63), 2**64]

        for number in range(10):
            with node.wire() as changes, node.wire() as snapshot:
                for wire in changes, snapshot:
                    assert wire.call("AUTH", "internal connection", secret) == "OK"
                assert changes.call("CLUSTER", "SYNCSLOTS", "CONF", "NODE-ID", member.id) == "OK"
                assert (
                    changes.call("CLUSTER", "SYNCSLOTS", "SYNC", f"{number:040}", SLOT, SLOT) == "RDBCHANNELSYNCSLOTS"
                )
                assert snapshot.call("CLUSTER", "SYNCSLOTS", "RDBCHANNEL", f"{number:040}") == "SLOTSSNAPSHOT"
                snapshot.until(b"SNAPSHOT-EOF")
                lines = (generator.choices(words, k=generator.randrange(4)) for _ in range(20))
                changes.send(b"".join(command("CLUSTER", "SYNCSLOTS", "ACK", *line) for line in lines))
                time.sleep(0.02)
            wait_for_task(node, f"{number:040}", lambda task: task["state"] == "failed")

        assert node.call("INCR", tagged("key")) == 2, seed

    def test_random_notices_of_migrations_in_a_snapshot_are_survived(self, start):
        generator = random.Random(seed := differential.SEED)
        fields = ["a" * 40, "b" * 40, "c" * 40, "import", "accumulate-buffer", "0-10 20-30"]
        odd = ["", "-", "5-1", "0-16384", "1-2-3", "-1-2", f"0-{2**63}", "16383-16383"]
        odd += ["migrate", "failed", ":", "\0", "é" * 40]
        data = b"REDIS0011"
        for _ in range(300):
            text = ":".join(generator.choice(odd) if generator.random() < 0.2 else field for field in fields).encode()
            text = text[: generator.choice([len(text), generator.randrange(len(text))])]
            data += b"\xfa\x10cluster-asm-task" + (0x4000 | len(text)).to_bytes(2) + text
        node = start("apus", cluster=True, start=False)
        (node.folder / "dump.rdb").write_bytes(data + b"\xfe\x00\x00\x01k\x01v\xff" + bytes(8))

        node.start()

        wait_for(lambda: node.call("DBSIZE") == 1, what=f"the key is loaded with the seed {seed}")
