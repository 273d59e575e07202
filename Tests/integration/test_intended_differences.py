"""Small differences from both Redis and Valkey that docs/internals/differences.md lists."""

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
