"""Small differences from both Redis and Valkey that docs/compatibility.md lists."""

import pytest

pytestmark = pytest.mark.apus_only
WORKERS = [1]


def test_asterisks_match_the_empty_key(server):
    server.call("SET", "", "v")
    server.call("ACL", "SETUSER", "reader", "+@all", "%R~*")

    assert server.call("KEYS", "**") == [b""]
    assert server.call("ACL", "DRYRUN", "reader", "GET", "") == "OK"
    assert b"no permissions" in server.call("ACL", "DRYRUN", "reader", "SET", "", "v")


def test_a_script_cannot_check_the_rights_of_an_incomplete_command(server):
    assert server.call("EVAL", "redis.acl_check_cmd('get')", 0).startswith("ERR Invalid command passed")


def test_a_transaction_can_subscribe_to_a_shard_channel(server):
    with server.wire() as wire:
        assert wire.pipeline([["MULTI"], ["SSUBSCRIBE", "c"], ["EXEC"]])[-1] == [[b"ssubscribe", b"c", 1]]

        server.call("SPUBLISH", "c", "m")

        assert wire.read() == [b"smessage", b"c", b"m"]
