"""The printed commands also help after lost nodes, cut links and restarts. Each test forms its own cluster."""

import os
import re
import shutil
import signal

import pytest

import tool
from advice import Shop, covers, findings, paste
from archives import apus
from gateways import HOLDING_TRIES, Repeater, gets_intent, multi
from nodes import free_port, preloading
from standbys import catch_up
from wire import command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


@covers("one-zone", "one-host")
@pytest.mark.parametrize(
    ("kind", "name", "first", "second"),
    [("one-zone", "availability-zone", "a", "b"), ("one-host", "cluster-announce-ip", "127.0.0.1", "127.0.0.2")],
)
def test_a_shard_in_one_place_gets_a_node_elsewhere(start, tmp_path, kind, name, first, second):
    shop = Shop(start, tmp_path, 1, f"--{name}", first, "--bind", "127.0.0.1", "127.0.0.2")
    shop.add(None, f"--{name}", second)
    wait_for(lambda: shop.call(shop.nodes[-1], "ROLE")[0] == b"slave" or shop.remedies(kind), 30)
    paste(shop.remedy(kind))
    shop.nodes.reverse()
    wait_for(lambda: len(shop.remedies(kind)) < 3 and not shop.remedies("no-replica"), 40, 0.3)


@covers("too-few-voters")
def test_a_voter_that_returns_makes_elections_possible(start, tmp_path):
    shop = Shop(start, tmp_path, 1)
    absent = shop.shard("a")
    for node in absent:
        node.kill()
    shop.remedy("too-few-voters", "Bring back")
    for node in absent:
        node.start()
    shop.lacks("too-few-voters")


@covers("loading", "outdated-placement")
def test_a_restarted_node_loads_and_gets_the_placement_of_its_cluster(start, tmp_path):
    shop = Shop(start, tmp_path, 0)
    pairs = [word for number in range(300) for word in (f"{{a}}{number}", os.urandom(2000))]
    wait_for_value("OK", lambda: shop.gateway("MSET", *pairs))
    [node] = shop.shard("a")
    other, options = shop.shard("b")[0], list(node.options)
    # SAVE is refused while the archive takes its first snapshot.
    wait_for_value("OK", lambda: shop.call(node, "SAVE"))
    node.stop()
    node.options += ["--single-shard-databases", "9", "--appendonly", "no", "--key-load-delay", "200000"]
    node.launch()

    shop.remedy("loading", "Wait", at=other)
    shop.call(node, "CONFIG", "SET", "key-load-delay", 0)
    shop.lacks("loading")
    paste(shop.remedy("outdated-placement"))
    node.options = options
    node.restart()
    shop.lacks("outdated-placement", "unreachable-node")


@covers("forgotten-node", "no-replica")
def test_a_forgotten_node_is_met_again(start, tmp_path):
    shop = Shop(start, tmp_path, 1)
    node = next(node for key in "ac" if (node := shop.shard(key)[1]) is not shop.nodes[0])
    name = shop.id(node)
    node.kill()
    for member in shop.living:
        shop.call(member, "CLUSTER", "FORGET", name)
    shop.remedy("no-replica")
    node.start()

    paste(shop.remedy("forgotten-node", at=node))

    shop.lacks("no-replica", "forgotten-node", "unknown-node")


@covers("unreachable-node", "cluster-down")
def test_a_lost_write_quorum_and_a_lost_majority_are_recovered(start, tmp_path):
    shop = Shop(start, tmp_path, 2, "--cluster-voters", "primaries")
    shop.gateway("MSET", "a", 1, "b", 2, "c", 3)
    primary, *replicas = shop.shard("a")
    for node in replicas:
        node.pause()
    with shop.wire(primary) as wire:
        assert wire.call("SET", "{a}unconfirmed", 1).startswith(("NOQUORUM", "NOREPLICAS"))
    for node in replicas:
        node.kill()
    remedy = shop.remedy("too-few-replicas", "cluster recover")
    shown = shop.run("check", code=2).stdout
    assert "hold up reads" in shown and "Use a user" not in shown
    paste(remedy)
    shop.lacks("too-few-replicas", "unreachable-node")

    shards = [shop.shard(key) for key in "bc"]
    for shard in shards:
        shard[0].kill()
    wait_for(lambda: "`apus cluster recover`" in shop.info(shards[0][1])["cluster_handover_obstacle"], 30)
    shards[0][1].wait_for_log("too few voters are left")
    shop.remedy("unreachable-node", "too few voters are left")
    paste(shop.remedy("cluster-down", "cluster recover"))
    shop.lacks("cluster-down", "unreachable-node")
    assert shop.gateway("MGET", "a", "b", "c") == [b"1", b"2", b"3"]


@pytest.mark.parametrize("adviser", ["remove", "check after FORGET"])
def test_a_lost_shard_comes_back_from_the_archive(start, tmp_path, adviser):
    shop = Shop(start, tmp_path, 0)
    shop.gateway("SET", "a", 1)
    wait_for(lambda: "can be restored is not known" not in shop.run("status").stdout, 30)
    [lost] = shop.shard("a")
    name = shop.id(lost).decode()
    lost.stop()
    shop.remedy("unreachable-node", "from the archive")
    assert "--password-file" in shop.run("status", code=2).stdout
    wait_for(lambda: "`apus cluster recover`" in str(shop.call(shop.living[0], "CLUSTER", "PLAN")), 30)

    if adviser == "remove":
        paste(shop.run("remove", name, "--yes", code=1).stderr)
    else:
        shop.call(shop.living[0], "CLUSTER", "FORGET", name, "EVERYWHERE")
        paste(shop.remedy("uncovered-slots", "cluster recover"))

    shop.lacks("unreachable-node", "uncovered-slots")
    assert shop.gateway("GET", "a") == b"1"


def test_remedies_and_logs_fit_tls(start, tmp_path):
    ports, gateways = ([free_port() for _ in range(3)] for _ in range(2))
    apus("init", tmp_path, "--tls", "--replicas", 0, "--seeds", *(f"127.0.0.1:{port}" for port in ports))
    nodes = []
    for port, gateway in zip(ports, gateways, strict=True):
        own = ["--port", 0, "--tls-port", port, "--gateway-tls-port", gateway, "--http-port", 0]
        nodes.append(start("apus", *own, port=port, start=False, cluster=True))
        nodes[-1].options.insert(0, str(tmp_path / "apus.conf"))
        nodes[-1].start()
    login = ["--user", "admin", "--password-file", tmp_path / "admin-password", "--cacert", tmp_path / "ca.crt"]

    def problems():
        return [finding for finding in findings(gateways[0], *login) if finding["kind"] != "no-replica"]

    wait_for(lambda: not problems(), 60, 0.3)
    tool.run("send", "--node", ports[1], *login, "CONFIG", "SET", "maxmemory-samples", 7)
    tool.run("send", "--node", ports[1], *login, "CLIENT", "PAUSE", 60_000, "WRITE")
    assert "share" in tool.run("send", "--node", ports[1], *login, "CONFIG", "REWRITE", code=1).stderr
    pause, setting = problems()
    assert f"--node 127.0.0.1:{gateways[0]} " in setting["remedy"]
    paste(pause["remedy"] + setting["remedy"])
    assert not problems()

    nodes[2].kill()
    nodes[2].options += ["--tls-cluster", "no", "--port", str(free_port()), "--cluster-port", str(ports[2] + 10000)]
    nodes[2].start().wait_for_log("uses TLS, and this node does not")
    nodes[0].wait_for_log("has failed (tls-cluster)")
    assert all("same cluster-secret" not in node.log() for node in nodes)


@covers("superseded", "failing-standby")
def test_a_former_source_becomes_a_standby_and_copies_again_after_a_loss(start, tmp_path):
    shop, own = Shop(start, tmp_path, 0), ("--archive-url", f"file://{tmp_path}/west", "--archive-interval", "200ms")
    west = start("apus", "--standby-of", shop.archive.url, *own, "--save", "")
    catch_up(west)
    tool.run("promote", west, "--yes")
    west.call("SET", "b", 1)

    shop.mend("superseded")

    wait_for_value(b"1", lambda: shop.gateway("GET", "b"), 30)
    west.options[west.options.index("--standby-of") + 1] = ""
    west.stop()
    (west.folder / "dump.rdb").unlink(missing_ok=True)
    west.start().call("SET", "b", 2)

    shop.mend("failing-standby")

    wait_for_value(b"2", lambda: shop.gateway("GET", "b"), 30)


@pytest.fixture
def patient(start, tmp_path):
    """Returns a function that forms a cluster in which no node is declared dead during a test."""
    options = ("--enable-debug-command", "yes", "--cluster-node-timeout", 60_000)
    return lambda replicas: Shop(start, tmp_path, replicas, *options, "--cluster-manual-failover-timeout", 1000)


def hear(shop, node, is_deaf=False):
    """A deaf node closes each link that brings a packet, because TCP loses no packet of a link that lasts."""
    assert shop.call(node, "DEBUG", "CLOSE-CLUSTER-LINK-ON-PACKET-DROP", 1) == "OK"
    assert shop.call(node, "DEBUG", "DROP-CLUSTER-PACKET-FILTER", -2 if is_deaf else -1) == "OK"


def begin_move(shop, source, target):
    """Stores the key b, and offers its slot."""
    wait_for_value("OK", lambda: shop.gateway("SET", "b", 1))
    assert shop.call(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3300, 3300, "NODE", shop.id(target)) == "OK"


@covers("undecided-handover")
def test_a_source_without_a_majority_keeps_its_slot(patient):
    shop = patient(0)
    [source], [target], [third] = map(shop.shard, "bca")
    hear(shop, target, is_deaf=True)
    hear(shop, third, is_deaf=True)
    begin_move(shop, source, target)
    shop.remedy("undecided-handover", "CLUSTER BUMPEPOCH on this node")

    tool.run("send", "--node", source, *shop.login, "CLUSTER", "BUMPEPOCH")

    shop.lacks("undecided-handover")
    assert shop.call(source, "GET", "b") == b"1"


@covers("disagreement")
def test_a_node_learns_of_a_move_when_its_bus_works_again(patient):
    shop = patient(0)
    [source], [target], [third] = map(shop.shard, "bca")
    hear(shop, third, is_deaf=True)
    begin_move(shop, source, target)
    wait_for_value(b"1", lambda: shop.call(target, "GET", "b"), 30)
    shop.remedy("disagreement", "reach each other on their bus ports")

    hear(shop, third)

    shop.lacks("disagreement")


@covers("stuck-transaction")
def test_a_stuck_transaction_names_its_slot_and_ends_when_that_takes_writes(patient):
    shop = patient(1)
    (home, entry), (participant, _) = map(shop.shard, "bc")
    increments = multi("INCR b", "INCR c")
    with shop.wire(entry, entry.gateway_port) as wire, shop.wire(participant) as watcher:
        for _ in range(HOLDING_TRIES):
            # The first run tells the entry node the home's generation.
            wait_for(lambda: isinstance(wire.pipeline(increments)[-1], list))
            wait_for_value([], lambda: watcher.call("CLUSTER", "TRANSACTIONS"))
            home.pause()
            wire.send(b"".join(command(*words) for words in increments))
            if gets_intent(watcher):
                break
            home.resume()
            for _ in increments:
                wire.read()

        paste(shop.remedy("stuck-transaction", at=participant))

        [slot] = re.findall(r"the owner of slot (\d+)", str(shop.call(participant, "CLUSTER", "TRANSACTIONS")))
        [owner] = [row[2] for row in shop.call(participant, "CLUSTER", "SLOTS") if row[0] <= int(slot) <= row[1]]
        assert owner[1] == home.port
        home.resume()
        shop.lacks("stuck-transaction")
    assert len(set(shop.gateway("MGET", "b", "c"))) == 1


#: Large writes to files wait while the working directory has a file "slow".
SLOW_DISK = """
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t write(int file, const void *bytes, size_t count) {
    struct stat facts;
    while (count > 65536 && !fstat(file, &facts) && S_ISREG(facts.st_mode) && !access("slow", F_OK)) usleep(10000);
    return syscall(SYS_write, file, bytes, count);
}
"""


@covers("slow-disk")
def test_writes_go_on_when_the_disk_is_faster(patient, tmp_path):
    shop = patient(0)
    [node] = shop.shard("b")
    node.restart(env=preloading(SLOW_DISK, tmp_path))
    wait_for_value("OK", lambda: shop.call(node, "SET", "b", 1), 30)
    (node.folder / "slow").touch()
    with shop.wire(node) as wire, Repeater(lambda _: wire.call("SET", "b", bytes(8 << 20))):
        shop.remedy("slow-disk", "faster disk")
        (node.folder / "slow").unlink()

    shop.lacks("slow-disk")
    assert shop.gateway("SET", "b", 2) == "OK"


@covers("misplaced-keys")
def test_keys_from_a_time_with_another_placement_come_back(start, tmp_path):
    shop = Shop(start, tmp_path, 0, "--appendonly", "no", "--save", "")
    [node] = shop.shard("b")

    def in_database(*commands, port=node.gateway_port):
        with shop.wire(node, port) as wire:
            return wire.pipeline([("CLIENT", "CAPA", "databases"), ("SELECT", 1), *commands])[-1]

    wait_for_value("OK", lambda: in_database(("SET", "b", "old")))
    wait_for_value("OK", lambda: shop.call(node, "SAVE"))
    assert in_database(("FLUSHDB",)) == "OK"
    assert shop.gateway("CONFIG", "SET", "single-shard-databases", "1,8-15") == "OK"
    node.restart(signal.SIGKILL)
    shop.remedy("misplaced-keys", "FLUSHDB to its cluster port")

    file = shutil.copy(node.folder / "dump.rdb", tmp_path)
    assert in_database(("FLUSHDB",), port=node.port) == "OK"
    shop.lacks("misplaced-keys")
    shop.run("restore", file, "--yes")

    assert in_database(("GET", "b")) == b"old"
