"""A session remembers which commands its user may run with any arguments, until the rights change."""

import pytest

from gateways import SharedCluster, is_error

pytestmark = pytest.mark.apus_only

APP = ("reset", "on", ">secret", "~*", "&*", "+@all", "-@admin")


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 3, workers=workers)


@pytest.fixture
def cluster(shared, request):
    for lent in shared.lend(request):
        for node in lent.nodes:
            assert node.call("ACL", "SETUSER", "app", *APP) == "OK"
        yield lent


@pytest.mark.parametrize("rules", [["-get"], ["resetkeys", "~other"], ["db=1"], ["resetkeys", "%W~*"]], ids=" ".join)
@pytest.mark.parametrize(("door", "changed"), [("ordinary", 1), ("gateway", 0), ("gateway", 1)])
def test_the_next_command_follows_acl_setuser(cluster, rules, door, changed):
    with cluster.nodes[1].wire() if door == "ordinary" else cluster.nodes[0].gateway.wire() as wire:
        assert wire.pipeline([("AUTH", "app", "secret"), ("SET", "{c}", 1), ("GET", "{c}")]) == ["OK", "OK", b"1"]

        assert cluster.nodes[changed].call("ACL", "SETUSER", "app", *rules) == "OK"

        assert all(is_error(reply, "NOPERM") for reply in wire.pipeline([("GET", "{c}")] * 3))


def test_another_login_gets_none_of_the_former_rights(cluster):
    for node in cluster.nodes:
        assert node.call("ACL", "SETUSER", "writer", *APP, "-get") == "OK"
    with cluster.nodes[0].gateway.wire() as wire:
        assert wire.pipeline([("AUTH", "app", "secret"), ("SET", "{c}", 1), ("GET", "{c}")]) == ["OK", "OK", b"1"]

        assert wire.call("AUTH", "writer", "secret") == "OK"

        assert is_error(wire.call("GET", "{c}"), "NOPERM")


@pytest.mark.parametrize(
    ("rules", "allowed", "forbidden"),
    [
        (["resetchannels", "&news"], ("PUBLISH", "news", "x"), ("PUBLISH", "other", "x")),
        (["-echo", "+echo|one"], ("ECHO", "one"), ("ECHO", "two")),
        (["-get", "(~{c}own +get)"], ("GET", "{c}own"), ("GET", "{c}other")),
    ],
)
def test_one_allowed_call_allows_no_other_arguments(cluster, rules, allowed, forbidden):
    assert cluster.nodes[1].call("ACL", "SETUSER", "app", *rules) == "OK"
    with cluster.nodes[1].wire() as wire:
        _, first, second = wire.pipeline([("AUTH", "app", "secret"), allowed, forbidden])

    assert not is_error(first) and is_error(second, "NOPERM")
