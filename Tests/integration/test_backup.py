"""SYNC returns an RDB file that redis-server and valkey-server can load."""

import subprocess

import pytest

pytestmark = pytest.mark.apus_only


def fill(server):
    """Stores strings, sets and hashes in several encodings, and keys with a TTL, in databases 0 and 5."""
    client = server.client()
    client.mset({f"key:{number}": f"value:{number}" for number in range(500)})
    client.mset({"integer": "12345", "negative": "-1", "large": "9" * 30, "empty": "", "long": "ab" * 5000})
    client.set("expiring", "x", px=10_000_000)
    client.sadd("integers", 1, 2, 300)
    client.sadd("members", "a", "b", "c" * 100)
    client.hset("hash", mapping={"f": "v", "n": "5"})
    client.hset("many", mapping={f"field:{number}": "v" * number for number in range(600)})
    client.close()
    other = server.client(db=5)
    other.set("elsewhere", "y", exat=4_000_000_000)
    other.close()


def contents(server):
    """Returns the keys of databases 0 and 5 with their values and expiries."""
    found = {}
    for database in (0, 5):
        client = server.client(db=database)
        for key in sorted(client.keys()):
            read = {"string": client.get, "set": lambda key: sorted(client.smembers(key)), "hash": client.hgetall}
            value = read[client.type(key)](key)
            found[database, key] = (value, client.pexpiretime(key))
        client.close()
    return found


@pytest.mark.parametrize("kind", ["redis", "valkey"])
def test_redis_and_valkey_can_load_a_backup(start, server, workers, kind, tmp_path):
    fill(server)

    server.cli("--rdb", tmp_path / "dump.rdb")

    peer = start(kind, "--dir", tmp_path, "--dbfilename", "dump.rdb")
    assert contents(peer) == contents(server)
    assert len(contents(peer)) == 511


def test_valkey_can_load_a_copy_with_volatile_fields(start, server, workers, tmp_path):
    server.call("HSET", "hash", "f", "v", "stays", "v")
    server.call("HPEXPIREAT", "hash", 1_900_000_000_000, "FIELDS", 1, "f")

    server.cli("--rdb", tmp_path / "dump.rdb")

    assert (tmp_path / "dump.rdb").read_bytes().startswith(b"VALKEY080")
    peer = start("valkey", "--dir", tmp_path, "--dbfilename", "dump.rdb")
    assert peer.call("HPEXPIRETIME", "hash", "FIELDS", 2, "f", "stays") == [1_900_000_000_000, -1]
    assert peer.call("HLEN", "hash") == 2


def test_a_copy_passes_the_check_of_redis(server, tmp_path):
    fill(server)

    server.cli("--rdb", tmp_path / "dump.rdb")

    output = subprocess.run(["redis-check-rdb", tmp_path / "dump.rdb"], capture_output=True, text=True, check=True).stdout
    assert "Checksum OK" in output and "RDB looks OK" in output


def test_rdb_only_closes_the_connection_after_the_snapshot(server):
    with server.wire() as wire:
        assert wire.call("REPLCONF", "rdb-only", 1) == "OK"
        wire.send(b"SYNC\r\n")
        head, _, file = wire.until_closed().lstrip(b"\n").partition(b"\r\n")

    assert head == b"$%d" % len(file) and file.startswith(b"REDIS0010")


@pytest.mark.parametrize("arguments", [["capa"], ["foo", "1"], ["rdb-only", "2"], ["rdb-only", "x"], ["capa", "eof", "bar", "1"]])
def test_replconf_has_the_same_errors_as_in_redis(compare, arguments):
    compare("REPLCONF", *arguments)
