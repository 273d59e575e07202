"""The arguments and exit codes of `apus check`, also by the names of the tools of Redis. These pass the same tests."""

import os
import shutil
import subprocess

import pytest

from nodes import APUS, require
from wire import command

pytestmark = pytest.mark.apus_only

COMPLETE = command("SET", "a", 1)
TORN = COMPLETE + command("SET", "b", 2)[:-4]


@pytest.fixture(params=["subcommand", "link", "redis"])
def check(request, tmp_path):
    """check("aof", "--fix", path) runs a tool, and returns its exit code. `says` must be a part of its output."""
    def program(kind):
        name = f"redis-check-{kind}"
        if request.param == "redis":
            return [require("redis-tools", shutil.which(name))]
        return [APUS[0], "check", kind] if request.param == "subcommand" else [tmp_path / name]

    def run(kind, *arguments, says, answer=""):
        done = subprocess.run([*program(kind), *arguments], input=answer, capture_output=True, text=True, timeout=30)
        assert says in done.stdout + done.stderr
        return done.returncode

    for name in ("redis-check-rdb", "redis-check-aof"):
        (tmp_path / name).symlink_to(os.path.abspath(shutil.which(APUS[0])))
    return run


def test_wrong_arguments_are_refused(check, tmp_path):
    for words in ["rdb"], ["rdb", "a", "b"], ["aof"], ["aof", "--mend", "a"], ["aof", "--truncate-to-timestamp", "a"]:
        assert check(*words, says="Usage: ") == 1
    for kind in ("rdb", "aof"):
        assert check(kind, tmp_path / "missing", says="missing") == 1


def test_a_changed_byte_in_an_rdb_file_is_found(check, start):
    node = start("apus")
    node.call("SET", "key", "value")
    node.call("SAVE")
    file = node.folder / "dump.rdb"
    assert check("rdb", file, says="RDB looks OK") == 0

    file.write_bytes(file.read_bytes().replace(b"value", b"valve"))
    assert check("rdb", file, says="RDB ERROR DETECTED") == 1


def test_a_torn_end_is_cut_only_with_fix_and_consent(check, tmp_path):
    file = tmp_path / "appendonly.aof"
    file.write_bytes(TORN)

    assert check("aof", file, answer="y\n", says="is not valid") == 1
    assert check("aof", "--fix", file, answer="n\n", says="Aborting") == 1
    assert file.read_bytes() == TORN
    assert check("aof", "--fix", file, answer="y\n", says="Successfully truncated") == 0
    assert file.read_bytes() == COMPLETE
    assert check("aof", file, says="is valid") == 0


def test_only_the_last_part_in_a_manifest_is_cut(check, tmp_path):
    manifest, first, last = (tmp_path / name for name in ("log.manifest", "first.aof", "last.aof"))
    manifest.write_text("file first.aof seq 1 type b\nfile last.aof seq 1 type i\n")
    first.write_bytes(TORN)
    last.write_bytes(TORN)
    assert check("aof", "--fix", manifest, answer="y\n", says="not the last file") == 1
    assert first.read_bytes() == last.read_bytes() == TORN

    first.write_bytes(COMPLETE)
    assert check("aof", "--fix", manifest, answer="y\n", says="All AOF files and manifest are valid") == 0
    assert last.read_bytes() == COMPLETE


def test_changes_after_a_timestamp_are_cut(check, tmp_path):
    file, kept = tmp_path / "appendonly.aof", b"#TS:100\r\n" + COMPLETE
    file.write_bytes(kept + b"#TS:101\r\n" + command("FLUSHALL"))

    assert check("aof", "--truncate-to-timestamp", "100", file, says="Successfully truncated") == 0
    assert file.read_bytes() == kept


def repair(file):
    return subprocess.run([APUS[0], "check", "aof", "--fix", file], input="y\n", capture_output=True, text=True)


def test_each_repair_keeps_what_it_cuts(tmp_path):
    file = tmp_path / "appendonly.aof"
    for number, end in enumerate([b"*2\r\n$3", b"damage" + COMPLETE], 1):
        file.write_bytes(COMPLETE + end)
        file.chmod(0o600)

        done, copy = repair(file), tmp_path / f"appendonly.aof.cut-{number}"

        assert done.returncode == 0 and str(copy) in done.stdout
        assert (file.read_bytes(), copy.read_bytes(), copy.stat().st_mode & 0o777) == (COMPLETE, end, 0o600)


@pytest.mark.parametrize(
    "content",
    [b"\x1f\x8b\x08" + bytes(20), b"file a.aof seq 1 type i\n", b"# Settings\nport 1\n", b"VCS\x01\x09\x00\x01abcd"]
    + [b"REDIS0099\xff", b"* a list\n", b"\xef\xbb\xbf" + COMPLETE],
)
def test_a_file_of_an_unknown_format_is_never_cut(tmp_path, content):
    file = tmp_path / "appendonly.aof"
    file.write_bytes(content)

    assert repair(file).returncode == 1 and file.read_bytes() == content


def test_the_server_keeps_the_incomplete_end_that_it_cuts(start):
    node = start("apus", "--appendonly", "yes")
    node.stop()
    (part,) = node.folder.glob("appendonlydir/*.incr.aof")
    part.write_bytes(TORN)

    assert node.start().call("KEYS", "*") == [b"a"]
    assert part.with_name(part.name + ".cut-1").read_bytes() == TORN[len(COMPLETE) :]


def test_a_file_that_begins_with_any_annotation_is_repaired(tmp_path):
    file = tmp_path / "appendonly.aof"
    file.write_bytes(b"# edited\r\n" + TORN)

    assert repair(file).returncode == 0 and file.read_bytes() == b"# edited\r\n" + COMPLETE
