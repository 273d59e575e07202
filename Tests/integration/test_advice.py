"""On the set-up of `apus init`, the commands that a finding or an error prints make the problem go."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

import tool
from archives import apus
from gateways import HOLDING_TRIES, Repeater, gets_intent, multi
from nodes import APUS, free_port, preloading
from recommended import Recommended
from sickness import sick_disk, stalling, with_sick_disks
from standbys import catch_up
from wire import Wire, command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]

#: The secret of `apus init` rules an open bus out, so test_link_protection.py has that case.
WITHOUT_CASE = {"open-bus"}
COVERED = set()


def covers(*kinds):
    COVERED.update(kinds)
    return lambda test: test


def paste(text, **variables):
    """Runs the commands of a text in a shell, and confirms their plans. Only `check` may report a problem."""
    lines = re.findall(r"`(apus cluster [^`]+)`", text)
    assert lines, text
    for line in lines:
        assert " --node " in line and "REWRITE" not in line and "FORGET" not in line
        words = ["bash", "-c", f'apus() {{ "$0" "$@"; }}; {line}', APUS[0]]
        done = subprocess.run(
            words, input="y\n", env=os.environ | variables, capture_output=True, text=True, timeout=90
        )
        assert done.returncode in (0, 2, 3), line + done.stdout + done.stderr


def findings(*options, name="status"):
    done = subprocess.run(tool.command([name, "--json", *options]), capture_output=True, text=True, timeout=60)
    return json.loads(done.stdout).get("findings", [{"kind": "failure", "remedy": done.stderr}])


class Shop(Recommended):
    def remedies(self, *kinds, at=None):
        """Asks through a gateway, unless a node is named."""
        found = findings("--node", at or self.living[0].gateway_port, *self.login)
        assert (self.folder / "admin-password").read_text().strip() not in str(found)
        return [finding["remedy"] for finding in found if finding["kind"] in (*kinds, "failure")]

    def remedy(self, kind, phrase="", at=None):
        return wait_for(lambda: [text for text in self.remedies(kind, at=at) if phrase in text], 30, 0.2, kind)[0]

    def lacks(self, *kinds):
        wait_for(lambda: not self.remedies(*kinds), 30, 0.2, f"the end of {kinds}")

    def mend(self, kind, at=None, **variables):
        paste(self.remedy(kind, at=at), **variables)
        self.lacks(kind, "different-setting")

    def id(self, node):
        return self.call(node, "CLUSTER", "MYID")

    def set(self, *pairs):
        self.run("call", "CONFIG", "SET", *pairs)

    @contextlib.contextmanager
    def wire(self, node, port=0):
        with Wire((node.host, port or node.port), 40) as wire:
            wire.call("AUTH", "admin", (self.folder / "admin-password").read_text().strip())
            yield wire


@pytest.fixture(scope="module")
def shop(lasting, tmp_path_factory):
    return Shop(lasting, tmp_path_factory.mktemp("advice"), 1, "--enable-debug-command", "yes")


def test_each_kind_has_a_case_or_is_listed():
    source = (Path(__file__).parents[2] / "Sources/Cluster/Cluster/Views/FindingKind.swift").read_text()
    kinds = {raw or name for name, raw in re.findall(r'^    case (\w+)(?: = "(.+)")?$', source, re.MULTILINE)}
    assert kinds - COVERED == WITHOUT_CASE


@covers("paused", "different-setting", "different-user", "different-library", "too-few-replicas")
@pytest.mark.parametrize(
    ("kind", "cause"),
    [
        ("paused", ["CLIENT", "PAUSE", 60_000, "WRITE"]),
        ("different-setting", ["CONFIG", "SET", "list-max-listpack-size", 7]),
        ("different-user", ["ACL", "SETUSER", "app", "-get", "(~x +flushall)"]),
        ("different-user", ["ACL", "SETUSER", "new", "on", ">word", "+get"]),
        ("different-user", ["ACL", "SETROLE", "app", "+get", "(~x +set)"]),
        ("different-library", ["FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('f', function() end)"]),
        ("too-few-replicas", ["CONFIG", "SET", "min-replicas-to-write", 5]),
    ],
)
def test_a_change_of_one_node_is_mended(shop, kind, cause):
    text = (shop.folder / "apus.conf").read_text()
    shop.call(shop.shard("b")[0], *cause)

    shop.mend(kind, PASSWORD="word")

    shop.set("min-replicas-to-write", 0)
    assert shop.gateway("SET", "b", 1, user="app") == "OK" and shop.gateway("GET", "b", user="app") == b"1"
    assert (shop.folder / "apus.conf").read_text() == text


@covers("out-of-memory")
def test_memory_is_raised_on_all_nodes(shop):
    shop.gateway("SETRANGE", "large", 8 << 20, "x")
    shop.set("maxmemory", "8mb", "--yes")
    shop.mend("out-of-memory")
    shop.gateway("DEL", "large")
    shop.set("maxmemory", "1gb")


@covers("too-many-clients")
def test_a_crowded_node_gets_room(shop):
    with shop.wire(shop.nodes[-1]) as wire:
        shop.set("maxclients", 100)
        wire.call("CONFIG", "SET", "maxclients", 1)
        shop.mend("too-many-clients")


@covers("failing-disk", "failed-save")
@pytest.mark.parametrize(("kind", "rule"), [("failing-disk", "900 1"), ("failed-save", "")])
def test_a_repaired_disk_is_used_again(shop, kind, rule):
    node = shop.shard("b")[0]
    shop.set("save", rule)
    (node.folder / "dump.rdb").unlink(missing_ok=True)
    (node.folder / "dump.rdb").mkdir()
    shop.call(node, "BGSAVE", "SCHEDULE")
    shop.remedy(kind)
    (node.folder / "dump.rdb").rmdir()
    shop.mend(kind)


@covers("sick-disk", "stalling-process")
@pytest.mark.parametrize("kind", ["sick-disk", "stalling-process"])
def test_a_sick_primary_gives_its_role_away_at_a_command(start, tmp_path, kind):
    shop = Shop(with_sick_disks(start, tmp_path), tmp_path, 2, "--cluster-autopilot-replace-sick", "no")
    primary, *replicas = shop.shard("b")

    with sick_disk(primary, "hang") if kind == "sick-disk" else stalling(primary, 0.4):
        paste(shop.remedy(kind, "fit replica", at=replicas[0]))
        wait_for(lambda: any(shop.call(node, "ROLE")[0] == b"master" for node in replicas), 30, 0.2)

    shop.lacks(kind)


@covers("slow-script")
def test_a_slow_script_is_killed(shop):
    shop.set("busy-reply-threshold", 10)
    with shop.wire(shop.nodes[-1]) as wire:
        wire.send(command("EVAL", "while true do end", 0))
        paste(shop.remedy("slow-script", at=shop.nodes[0]).split("` or ")[0] + "`")
        assert "killed" in str(wire.read())
    shop.lacks("slow-script")


@covers("no-electable-replica")
def test_a_barred_replica_may_be_elected_again(shop):
    shop.call(shop.shard("b")[1], "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    shop.mend("no-electable-replica")


@covers("stale-replica", "unlinked-replica")
def test_a_replica_with_a_wrong_password_serves_and_follows_again(shop):
    primary, replica = shop.shard("b")
    password = shop.call(replica, "CONFIG", "GET", "masterauth")[1].decode()
    shop.set("replica-serve-stale-data", "no")
    shop.call(replica, "CONFIG", "SET", "masterauth", "wrong")
    shop.call(primary, "CLIENT", "KILL", "TYPE", "replica")

    paste(shop.remedy("stale-replica", at=primary))
    shop.lacks("stale-replica")
    shop.remedy("unlinked-replica", "masterauth")
    shop.mend("different-setting", VALUE=password)
    shop.lacks("unlinked-replica")


@covers("open-slot", "stranded-keys")
@pytest.mark.parametrize("kind", ["open-slot", "stranded-keys"])
def test_the_keys_of_an_interrupted_move_are_joined(shop, kind):
    owner = shop.shard("b")[0]
    other = next(node for key in "ac" if (node := shop.shard(key)[0]) is not owner)
    with shop.wire(other) as wire:
        wire.pipeline(
            [("CLUSTER", "SETSLOT", 3300, "IMPORTING", shop.id(owner)), ("ASKING",), ("SET", "{b}" + kind, 1)]
        )
        if kind == "stranded-keys":
            wire.call("CLUSTER", "SETSLOT", 3300, "STABLE")
    shop.mend(kind, at=owner)
    assert shop.gateway("GET", "{b}" + kind) == b"1"


@covers("uncovered-slots")
def test_a_dropped_slot_returns_to_its_owner(shop):
    shop.gateway("SET", "a", 1)
    shop.call(shop.shard("a")[0], "CLUSTER", "DELSLOTS", 15495)
    shop.mend("uncovered-slots", at=shop.nodes[0])
    shop.lacks("disagreement")
    assert shop.gateway("GET", "a") == b"1"


@covers("comment-as-secret")
def test_a_file_of_the_secret_is_read_again(shop):
    file = shop.folder / "cluster-secret"
    secret = file.read_text()
    file.write_text("# The secret of the shop, which all of its nodes have.\n" + secret)
    shop.call(shop.nodes[0], "CONFIG", "SET", "cluster-secret-file", str(file))
    shop.remedy("comment-as-secret")
    file.write_text(secret)
    shop.mend("comment-as-secret")


@covers("unchecked")
def test_only_a_refusal_is_blamed_on_rights(shop):
    def remedies():
        found = findings(shop.nodes[0], "--user", "weak", "--pass", "hidden", name="check")
        return [finding["remedy"] for finding in found if finding["kind"] == "unchecked"]

    shop.run("call", "--", "ACL", "SETUSER", "weak", "on", ">hidden", "+@all", "-acl|list")
    assert remedies() == ["Use a user who may run ACL LIST."]
    shop.run("call", "ACL", "SETUSER", "weak", "+acl|list")
    assert remedies() == []


@covers("unfinished-recovery")
def test_an_interrupted_recovery_is_finished(shop):
    shop.set("cluster-recovery", "slots= partial= time=0 nodes=")
    shop.mend("unfinished-recovery")


@covers("failing-archive", "archive-gap")
def test_the_archive_goes_on_when_its_store_is_back(shop):
    store = Path(shop.archive.url.removeprefix("file://"))
    for node in shop.nodes:
        node.pause()
    moved = store.rename(store.with_name("moved"))
    store.touch()
    for node in shop.nodes:
        node.resume()
    shop.gateway("SET", "a", 2)
    shop.remedy("failing-archive", "Mend the cause")
    shop.set("archive-spool-size", "256kb")
    for _ in range(20):
        shop.gateway("SET", "a", os.urandom(50_000))
    shop.remedy("archive-gap")
    shop.set("archive-spool-size", "1gb")
    for node in shop.nodes:
        node.pause()
    store.unlink()
    moved.rename(store)
    for node in shop.nodes:
        node.resume()
    shop.lacks("failing-archive")
    shop.mend("archive-gap")


@covers("diverged-replica")
def test_a_diverged_replica_copies_again_after_a_restart(shop):
    replica = shop.shard("b")[1]
    shop.set("repl-diskless-sync-delay", 30)
    shop.call(shop.shard("b")[0], "DEBUG", "REPLICATE", "UNKNOWN-WRITE", "b")
    shop.remedy("diverged-replica", "restart it")
    shop.set("repl-diskless-sync-delay", 0)
    replica.restart()
    shop.lacks("diverged-replica", "unlinked-replica", "unreachable-node")


@covers("contended-keys")
def test_a_contended_database_is_copied_to_one_shard(shop):
    keys = [f"{{{tag}}}queue" for tag in "abc"]
    changes = [("SELECT", 2), *multi(*(("INCR", key) for key in keys))]
    with contextlib.ExitStack() as stack:
        for node in shop.nodes * 2:
            wire = stack.enter_context(shop.wire(node, node.gateway_port))
            stack.enter_context(Repeater(lambda _, wire=wire: wire.pipeline(changes)))
        remedy = shop.remedy("contended-keys")

    paste(remedy, TO="8")

    with shop.wire(shop.nodes[0], shop.nodes[0].gateway_port) as wire:
        old, new = (wire.pipeline([("SELECT", number), ("MGET", *keys)])[1] for number in (2, 8))
    assert new == old and None not in new


@covers("unknown-node")
def test_a_member_that_one_node_has_forgotten_is_met_again(shop):
    member = shop.shard("a")[1]
    name = shop.id(member)

    def knowing():
        return [node for node in shop.nodes if name in shop.call(node, "CLUSTER", "NODES")]

    assert shop.call(shop.shard("b")[1], "CLUSTER", "FORGET", name) == "OK"
    # Heartbeats spread the removal. After that, only a survey that begins at the member finds it.
    wait_for_value([member], knowing, 30, 0.1)

    shop.mend("unknown-node", at=member)

    wait_for_value(shop.nodes, knowing, 30, 0.1)
    shop.lacks("no-replica", "unlinked-replica")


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
def test_a_forgotten_node_is_met_again(shop):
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
    shop.remedy("misplaced-keys", "FLUSHDB to its ordinary port")

    file = shutil.copy(node.folder / "dump.rdb", tmp_path)
    assert in_database(("FLUSHDB",), port=node.port) == "OK"
    shop.lacks("misplaced-keys")
    shop.run("restore", file, "--yes")

    assert in_database(("GET", "b")) == b"old"
