"""TLS between nodes, also with Redis and Valkey: replication, the cluster bus, MIGRATE and atomic slot migration."""

import random
import ssl

import pytest

from certificates import Authority, secure_wire
from nodes import free_port, join, wait_for_cluster
from replicas import contents, info, wait_for_replica, write
from wire import Wire, wait_for, wait_for_value

#: A value that is larger than the socket buffers.
LARGE = random.Random(1).randbytes(6_000_000)
OPTIONS = ["--rdbcompression", "no"]


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.mark.parametrize("kinds", ["apus apus", "apus redis", "apus valkey", "redis apus", "valkey apus"])
def test_a_replica_gets_a_snapshot_and_changes_and_continues(start, authority, kinds):
    primary, replica = (
        authority.start(start, kind, *OPTIONS, "--repl-backlog-size", "20mb", workers=2) for kind in kinds.split()
    )
    primary.call("SET", "in the snapshot", LARGE)
    replica.call("REPLICAOF", *primary.address)
    wait_for_replica(replica, primary)

    replica.pause()
    primary.call("SET", "in the stream", LARGE)
    replica.resume()
    wait_for_replica(replica, primary)
    primary.call("CLIENT", "KILL", "TYPE", "replica")
    write(primary, seed=1, count=50)
    wait_for_replica(replica, primary)

    assert contents(replica) == contents(primary)
    assert f"port={replica.port}," in info(primary)["slave0"]
    assert b"sync_full:1\r" in primary.call("INFO", "stats")


def test_a_server_of_another_authority_gets_no_data(start, authority, tmp_path):
    stranger = Authority(tmp_path).start(start, "apus", "--tls-auth-clients", "no")
    node = authority.start(start, "apus")
    node.call("SET", "key", "value")

    assert node.call("MIGRATE", *stranger.address, "key", 0, 5000).startswith("IOERR")
    node.call("REPLICAOF", *stranger.address)
    node.wait_for_log("certificate verify failed")

    assert (node.call("DBSIZE"), stranger.call("DBSIZE")) == (1, 0)


def test_migrate_moves_keys_in_both_directions(start, authority):
    ours, theirs = (authority.start(start, kind, *OPTIONS) for kind in ("apus", "redis"))
    ours.call("SET", "key", LARGE[:300_000])

    for source, target in ((ours, theirs), (theirs, ours), (ours, theirs)):
        assert source.call("MIGRATE", *target.address, "key", 0, 20_000) == "OK"

    assert theirs.call("GET", "key") == LARGE[:300_000]


def test_a_cluster_with_redis_redirects_replicates_and_fails_over(start, authority):
    plain = free_port()
    redis = authority.start(start, "redis", "--port", plain, cluster=True)
    ours_plain = free_port()
    ours = authority.start(start, "apus", "--port", ours_plain, cluster=True)
    join([ours, redis])
    assert ours.call("GET", "foo") == f"MOVED 12182 127.0.0.1:{redis.port}"
    assert Wire((ours.host, ours_plain)).call("GET", "foo") == f"MOVED 12182 127.0.0.1:{plain}"
    assert redis.call("GET", "bar") == f"MOVED 5061 127.0.0.1:{ours.port}"

    replica = authority.start(start, "apus", cluster=True)
    for node in (ours, redis):
        replica.meet(node)
    wait_for_cluster([ours, redis, replica])
    replica.call("CLUSTER", "REPLICATE", redis.id)
    redis.call("SET", "foo", "value")
    wait_for_replica(replica, redis)
    wait_for(lambda: all("slave" in node.flags(replica.id) for node in (ours, redis)), every=0.1)
    replica.call("CLUSTER", "FAILOVER")

    wait_for_value(b"value", lambda: replica.call("GET", "foo"), every=0.1)
    wait_for_replica(redis, replica)


@pytest.mark.apus_only
def test_slots_move_to_valkey_and_back(start, authority):
    ours, valkey = (authority.start(start, kind, cluster=True) for kind in ("apus", "valkey"))
    join([ours, valkey])
    ours.call("SET", "bar", LARGE)

    for source, target in ((ours, valkey), (valkey, ours)):
        assert source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 5061, 5061, "NODE", target.id) == "OK"
        wait_for_value(f"MOVED 5061 127.0.0.1:{target.port}", lambda: source.call("EXISTS", "bar"), 30, 0.1)
        assert target.call("GET", "bar") == LARGE


@pytest.mark.apus_only
def test_the_bus_needs_a_certificate_even_with_the_session_of_a_client(start, authority):
    node = authority.start(start, "apus", "--tls-auth-clients", "no", cluster=True)
    context = authority.context(None, ssl.TLSVersion.TLSv1_2)
    with node.wire(context) as client:
        assert client.call("PING") == "PONG"

        for session in (None, client.socket.session):
            with pytest.raises((ssl.SSLError, ConnectionError)):
                secure_wire((node.host, node.port + 10000), context, session)


@pytest.mark.parametrize("kind", ["apus", "redis"])
def test_the_only_announced_port_is_that_for_tls(start, authority, kind):
    node = authority.start(start, kind, "--cluster-announce-port", 1234, cluster=True)

    assert b":1234@" in node.call("CLUSTER", "NODES")


@pytest.mark.parametrize("kind", ["apus", "valkey"])
@pytest.mark.parametrize("directive", ["--cluster-announce-tls-port", "--cluster-announce-client-tls-port"])
def test_clients_get_the_announced_port_for_tls(start, authority, kind, directive):
    node = authority.start(start, kind, directive, 1234, cluster=True)
    node.add_slots(0, 0)

    assert node.call("CLUSTER", "SLOTS")[0][2][1] == 1234
