"""After a loss of power, the archive has all changes that the node has, and a standby goes on."""

import contextlib
import os
import pathlib
import random
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crash"))

from archives import Archive, status  # noqa: E402
from disk import Disk  # noqa: E402
from gateways import fields  # noqa: E402
from nodes import preloading  # noqa: E402
from standbys import catch_up, commands, lines  # noqa: E402
from wire import wait_for, wait_for_value  # noqa: E402

pytestmark = pytest.mark.apus_only

ALWAYS = ("--appendonly", "yes", "--appendfsync", "always")
EVERY_SECOND = ("--appendonly", "yes", "--appendfsync", "everysec")


class Machine:
    """A server whose disk loses what was not synced."""

    def __init__(self, start, archive, *options):
        self.node = start("apus", *archive.options, "--repl-diskless-sync-delay", 0, *options, start=False)
        self.disk = Disk(self.node.folder)
        self.call = self.node.call
        self.start()

    def start(self):
        self.node.start(env=os.environ | self.disk.environment)

    def lose_power(self, chance=None):
        self.node.kill()
        self.disk.lose_power(chance)

    def hold_log(self):
        """Keeps the further log in the open file of the spool."""
        self.call("CONFIG", "SET", "archive-interval", "60s")
        # The archive adopts the setting at the next tick, and may upload until then. A growing age shows the effect.
        before = int(status(self.node)["archive_age_ms"])
        wait_for(lambda: int(status(self.node)["archive_age_ms"]) > before + 500, what="the uploads have stopped")


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


def begin(start, archive, *options):
    machine = Machine(start, archive, *options)
    machine.call("INCR", "n")
    archive.catch_up()
    return machine


def assert_whole(archive, machine, count):
    """Checks that the archive has `count` increments without a gap, and a further one."""
    assert machine.call("INCR", "n") == count + 1
    archive.catch_up()
    assert len(archive.windows()) == 1
    assert status(machine.node)["archive_gaps"] == "0"
    archive.run("verify")


@pytest.mark.parametrize("seed", [None, 1, 2])
def test_the_archive_and_a_standby_get_each_acknowledged_write(start, archive, seed):
    machine = begin(start, archive, *ALWAYS)
    standby = start("apus", "--standby-of", archive.url)
    copies = catch_up(standby)["copies"]
    chance = seed and random.Random(seed)

    for _ in range(2):
        machine.call("INCR", "n")
        archive.catch_up()
        machine.hold_log()
        machine.call("INCR", "n")
        machine.lose_power(chance)
        machine.start()

    assert_whole(archive, machine, 5)
    assert catch_up(standby)["copies"] == copies
    assert standby.call("GET", "n") == b"6"


@pytest.mark.parametrize(
    ("options", "command"),
    [(EVERY_SECOND, ("WAITAOF", 1, 0, 0)), ((), ("SAVE",)), ((), ("BGSAVE",)), (EVERY_SECOND, ("BGREWRITEAOF",))],
    ids=["everysec", "save", "bgsave", "rewrite"],
)
def test_the_archive_has_all_that_the_files_have_synced(start, archive, options, command):
    machine = begin(start, archive, *options)
    machine.hold_log()
    with machine.node.wire() as wire:
        wire.call("INCR", "n")
        wire.call(*command)
    jobs = ("rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled")
    wait_for(lambda: all(fields(machine.call("INFO", "persistence"))[job] == "0" for job in jobs))

    machine.lose_power()
    machine.start()

    assert_whole(archive, machine, 2)
    assert "without its data" not in archive.run("list").stdout
    assert commands(lines(archive))[-2:] == ["INCR n", "INCR n"]


def test_a_replica_uploads_the_log_of_its_primary_after_a_blackout(start, archive):
    primary = begin(start, archive, *ALWAYS)
    replica = Machine(start, archive, *ALWAYS, "--replicaof", *primary.node.address)
    replica.node.wait_for_link()
    wait_for_value("0", lambda: fields(replica.call("INFO", "persistence"))["aof_rewrite_in_progress"])
    archive.catch_up()
    primary.hold_log()
    with primary.node.wire() as wire:
        assert wire.pipeline([("INCR", "n"), ("WAITAOF", 1, 1, 0)]) == [2, [1, 1]]

    primary.lose_power()
    replica.lose_power()
    replica.start()
    replica.call("REPLICAOF", "NO", "ONE")

    assert_whole(archive, replica, 2)
    assert commands(lines(archive))[-2:] == ["INCR n", "INCR n"]


def test_files_that_come_back_change_no_object(start, archive):
    machine = begin(start, archive, *ALWAYS)
    machine.call("ACL", "SETUSER", "ada")
    machine.call("INCR", "n")
    archive.catch_up()
    machine.node.kill()
    # Each upload has a salt of its own, so only the sizes stay.
    sizes = {path: path.stat().st_size for kind in ("log", "notes", "definitions") for path in archive.objects(kind)}

    machine.lose_power()
    machine.start()

    assert_whole(archive, machine, 2)
    assert {path: path.stat().st_size for path in sizes} == sizes
    assert commands(lines(archive))[-2:] == ["INCR n", "INCR n"]


def test_zeros_in_place_of_the_log_are_not_uploaded(start, archive):
    machine = begin(start, archive, *ALWAYS)
    machine.hold_log()
    machine.call("INCR", "n")
    machine.lose_power()
    [path] = machine.node.folder.glob("archive-spool/open+*")
    path.write_bytes(path.read_bytes() + bytes(5000))
    first = int(path.name.split("-")[2])
    end = first + path.stat().st_size - 5000

    machine.start()

    assert_whole(archive, machine, 2)
    timeline = path.name.split("-")[1]
    assert max(int(each.name.split("-")[3]) for each in archive.objects("log") if timeline in each.name) == end


class SickSpool:
    """A server whose spool has syncs that hang or fail on request (`sick_syncs.c`)."""

    def __init__(self, start, archive, *options):
        self.controls = archive.folder / "controls"
        self.controls.mkdir()
        self.node = start("apus", *archive.options, "--enable-protected-configs", "yes", *options, start=False)
        self.call, self.spool = self.node.call, self.node.folder / "archive-spool"
        source = pathlib.Path(__file__).with_name("sick_syncs.c").read_text()
        self.node.start(env=preloading(source, archive.folder) | {"SICK_SYNCS": str(self.controls)})
        self.call("INCR", "n")
        archive.catch_up()

    @contextlib.contextmanager
    def hanging(self):
        (self.controls / "hang").touch()
        try:
            self.call("INCR", "n")
            wait_for((self.controls / "hanging").exists, what="a sync hangs")
            yield
        finally:
            (self.controls / "hang").unlink()


def test_a_slow_sync_makes_no_gap(start, archive):
    sick = SickSpool(start, archive)

    def spooled_megabytes():
        return sum(path.stat().st_size for path in sick.spool.glob("open+*")) // 1_000_000

    with sick.hanging(), sick.node.wire() as wire:
        for _ in range(80):
            wire.call("SET", "large", bytes(1_000_000))
        wait_for(lambda: spooled_megabytes() >= 80, what="the spool takes the log during the sync")

    assert_whole(archive, sick, 2)


def test_a_hung_spool_does_not_stop_the_append_only_file(start, archive):
    sick = SickSpool(start, archive, *EVERY_SECOND)

    with sick.hanging(), sick.node.wire() as wire:
        for count in 3, 4:
            assert wire.pipeline([("INCR", "n"), ("WAITAOF", 1, 0, 0)]) == [count, [1, 0]]
        sick.node.wait_for_log("A sync of the archive's spool takes more than two seconds")

    assert_whole(archive, sick, 4)


@pytest.mark.parametrize("options", [(), ("--save", "3600 1"), EVERY_SECOND], ids=["no files", "snapshot", "everysec"])
def test_a_hung_spool_does_not_stop_a_shutdown(start, archive, options):
    sick = SickSpool(start, archive, *options)

    with sick.hanging():
        sick.node.stop(seconds=60)

    assert sick.node.process.returncode == 0
    assert "The archive may lack the last changes" in sick.node.log()


def test_the_archive_is_switched_off_while_its_spool_hangs(start, archive):
    sick = SickSpool(start, archive)

    with sick.hanging():
        assert sick.call("CONFIG", "SET", "archive-url", "") == "OK"
        sick.node.wait_for_log("A sync of the archive's spool takes more than two seconds")
        assert sick.call("INCR", "n") == 3

    wait_for(lambda: "timeline" not in (sick.spool / "position").read_text(), what="the spool forgets the log")
    sick.call("CONFIG", "SET", "archive-url", archive.url)
    archive.catch_up()
    assert archive.restore(start("apus")).call("GET", "n") == b"3"


def test_a_piece_whose_sync_has_failed_leaves_the_spool(start, archive):
    sick = SickSpool(start, archive)
    (sick.controls / "fail").touch()
    wait_for(lambda: sick.call("INCR", "n") and status(sick.node)["archive_gaps"] != "0", what="the gap is known")
    archive.catch_up()

    sick.node.stop()

    assert not list(sick.spool.glob("open+*"))


def test_an_old_piece_does_not_lower_the_position(start, archive):
    machine = begin(start, archive, *ALWAYS)
    spool = machine.node.folder / "archive-spool"
    machine.hold_log()
    machine.call("INCR", "n")
    old = {path: path.read_bytes() for path in spool.glob("open+*")}
    assert old
    machine.call("INCR", "n")
    machine.node.stop()

    def own():
        return [line for line in (spool / "position").read_text().splitlines() if line.startswith("own ")]

    [before] = own()
    for path, content in old.items():
        path.write_bytes(content)

    # A replica without a primary begins no timeline, so only the old piece can change the position.
    machine.node.options += ["--replicaof", "127.0.0.1", str(machine.node.port)]
    machine.start()

    assert not list(spool.glob("open+*"))
    assert own() == [before]
