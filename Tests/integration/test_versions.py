"""Files name their version, files of earlier versions open whole, and files of newer formats are refused."""

import json
import re
import shutil
import subprocess

import pytest

import single_shard
import stored
import tool
from fleets import SECRET
from nodes import APUS, ROOT
from wire import Error, wait_for

pytestmark = pytest.mark.apus_only

VERSION = re.search(r'let version = "(.+)"', (ROOT / "Sources/Base/System/Product.swift").read_text())[1]
each_release = pytest.mark.parametrize(
    "release", sorted(stored.FIXTURES.glob("[0-9a-f]" * 8)), ids=lambda path: path.name
)
each_release_with_autopilot = pytest.mark.parametrize(
    "release", sorted(path.parent for path in stored.FIXTURES.glob("*/member")), ids=lambda path: path.name
)


def test_the_changelog_begins_with_the_version():
    assert re.search(r"^## (\d.*)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)[1] == VERSION


def test_no_package_or_manifest_has_a_version_of_its_own():
    """./package takes the version from the program, and the manifests take their image from the user."""
    pattern = r"(apus[-_: (]+v?|version: \"?|tag )[0-9]+\.[0-9]+\.[0-9]+"
    paths = ["package", "test", "run", "packaging", "deploy", "README*"]
    paths += [f"docs/{page}.md" for page in ("install", "tutorial", "kubernetes", "library")]
    # Helm requires a version of the chart itself, which says nothing about the program.
    paths.append(":!deploy/helm/apus/Chart.yaml")
    assert "appVersion" not in (ROOT / "deploy/helm/apus/Chart.yaml").read_text()
    found = subprocess.run(["git", "grep", "-niE", pattern, "--", *paths], cwd=ROOT, capture_output=True, text=True)
    assert (found.returncode, found.stdout, found.stderr) == (1, "", "")


def test_the_files_of_the_first_formats_are_kept():
    assert (stored.FIXTURES / "ca323a81" / "contents.json").exists()
    assert (stored.FIXTURES / "6e390002" / "member").exists()


@each_release
@pytest.mark.parametrize("version", [10, 11, 80])
def test_an_earlier_rdb_file_opens_whole(start, workers, release, version):
    node = start(start=False, workers=workers)
    shutil.copy(release / f"version-{version}.rdb", node.folder / "dump.rdb")
    assert stored.contents(node.start()) == stored.expected_contents(release, has_expiring_fields=version == 80)


@each_release
@pytest.mark.parametrize("name", ["aof-with-rdb-base", "aof-with-command-base"])
def test_an_earlier_append_only_file_opens_whole_and_is_continued(start, workers, release, name):
    node = start("apus", "--appendonly", "yes", "--aof-load-truncated", "no", start=False, workers=workers)
    shutil.copytree(release / name, node.folder / "appendonlydir")
    node.start().call("SET", "later", "value")
    assert node.restart().call("GETDEL", "later") == b"value"
    assert stored.contents(node) == stored.expected_contents(release, has_expiring_fields=True)


@each_release
def test_earlier_payloads_are_restored(server, release):
    expected = stored.expected_contents(release, has_expiring_fields=True)
    with server.wire() as wire:
        for name, payload in json.loads((release / "payloads.json").read_text()).items():
            key = bytes.fromhex(name)
            assert wire.call("RESTORE", key, 0, bytes.fromhex(payload)) == "OK"
            expiry = stored.FAR if key == b"expiring" else -1
            assert repr((stored.value_of(wire, key), expiry)) == expected[f"0 {key!r}"]


@each_release
def test_earlier_settings_and_users_apply(start, release):
    node = start(start=False)
    for name in "apus.conf", "users.acl":
        shutil.copy(release / name, node.folder)
    node.options.insert(0, "apus.conf")
    settings = node.start().client().config_get("maxmemory", "maxmemory-policy", "notify-keyspace-events")
    assert settings == {"maxmemory": "104857600", "maxmemory-policy": "allkeys-lfu", "notify-keyspace-events": "xE"}
    assert isinstance(node.call("FLUSHDB"), Error)
    with node.wire() as wire:
        assert wire.call("AUTH", "reader", "secret") == "OK"
        calls = [("EXISTS", "cache:1"), ("SET", "own:1", 1), ("EXISTS", "other"), ("SET", "cache:1", 1)]
        assert [isinstance(reply, Error) for reply in wire.pipeline(calls)] == [False, False, True, True]


def start_with_nodes_file(node, path):
    """Starts the node with this nodes.conf, and requires that it has the roles, epochs and slots of the file."""
    # The other members get a port on which no other test listens.
    text = re.sub(r":\d+@\d+", ":1@1", path.read_text())
    (node.folder / "nodes.conf").write_text(text)
    saved = {line.split()[0]: line.split() for line in text.splitlines() if not line.startswith("vars")}

    def facts(lines):
        return {
            id: ({"myself", "master", "slave"} & {*line[2].split(",")}, line[3], line[6], line[8:])
            for id, line in lines.items()
        }

    assert facts(node.start().nodes()) == facts(saved)
    assert node.info()["cluster_current_epoch"] == re.search(r"currentEpoch (\d+)", text)[1]


@each_release
def test_an_earlier_nodes_file_opens_whole(start, release):
    node = start(start=False, cluster=True)
    start_with_nodes_file(node, release / "nodes.conf")
    assert len(node.nodes()) == 3


@each_release_with_autopilot
def test_an_earlier_member_keeps_its_ids_voters_and_shared_entries(start, release):
    node = start("apus", *SECRET, "--cluster-autopilot", "yes", "--cluster-voters", "all", start=False, cluster=True)
    shutil.copy(release / "member/nodes.conf.shared", node.folder)

    start_with_nodes_file(node, release / "member/nodes.conf")

    assert len(node.nodes()) == 4 and node.info()["cluster_voters_count"] == "4"
    assert node.call("CONFIG", "GET", "maxmemory-samples")[1] == b"7"
    assert node.call("AUTH", "reader", "secret") == "OK"
    assert node.call("CLUSTER", "SAVECONFIG") == "OK"
    pattern = r"shard-id=\w+|\b(?:clusterId|voters|autopilot\w+|lastVoteEpoch) \S+"
    earlier, now = (re.findall(pattern, (one / "nodes.conf").read_text()) for one in (release / "member", node.folder))
    assert len(earlier) >= 8 and sorted(now) == sorted(earlier)
    # A restarted primary loads shared libraries only when it no longer waits for its replica.
    node.call("CLUSTER", "BUMPEPOCH")
    wait_for(lambda: "kept" in repr(node.call("FUNCTION", "LIST")), what="the shared library is loaded")


@each_release_with_autopilot
@pytest.mark.parametrize("append_only", ["no", "yes"])
def test_earlier_arrays_and_vector_sets_open_whole(start, workers, release, append_only):
    node = start("apus", "--appendonly", append_only, "--aof-load-truncated", "no", start=False, workers=workers)
    shutil.copytree(release / "arrays-and-vectors", node.folder, dirs_exist_ok=True)
    if append_only == "yes":
        (node.folder / "dump.rdb").unlink()

    stored.check_arrays_and_vectors([node.start()])


@each_release_with_autopilot
def test_an_earlier_backup_is_restored(start, release):
    nodes = tool.form(start, 3)

    tool.run("restore", release / "backup", "--node", nodes[0], "--yes")

    stored.check_arrays_and_vectors(nodes)
    assert tool.strings(nodes) == {f"stored:{number}": f"value {number}" for number in range(100)}
    assert [node.call("FCALL", "answer", 0) for node in nodes] == [42] * 3


@pytest.mark.parametrize("name", stored.PLACEMENT_FILES)
def test_an_earlier_file_places_its_keys_by_its_own_rule(start, workers, name):
    options = ("--cluster-databases", 16, "--cluster-require-full-coverage", "no", *stored.PLACEMENT_FILES[name])
    node = start("apus", *options, start=False, cluster=True, workers=workers)
    shutil.copytree(stored.PLACEMENT / name, node.folder, dirs_exist_ok=True)

    node.start()

    wait_for(lambda: node.call("GET", "foo") == b"0", what="the node serves the slots of its keys")
    assert node.call("CONFIG", "GET", "single-shard-databases")[1] == b"8-9"
    with node.wire() as wire:
        for database, slot in stored.PLACED_SLOTS.items():
            replies = wire.pipeline([("SELECT", database), ("CLUSTER", "GETKEYSINSLOT", slot, 9), ("GET", "foo")])
            assert replies == ["OK", [b"foo"], b"%d" % database]


def test_a_log_names_format_2_while_it_has_a_rule(start):
    options = ("--cluster-databases", 16, "--appendonly", "yes", "--aof-use-rdb-preamble", "no")
    primary, _ = nodes = single_shard.connect([start("apus", *SECRET, *options, cluster=True) for _ in range(2)], 1)

    def has_format_2(node):
        wait_for(lambda: b"aof_rewrite_in_progress:0" in node.call("INFO"), what="the rewrite ends")
        folder = node.folder / "appendonlydir"
        names = re.findall(r"file (\S+) seq \d+ type [bi]", (folder / "appendonly.aof.manifest").read_text())
        return any(b"\n#APUS 2\r\n" in (folder / name).read_bytes() for name in names)

    for rule in "8", "":
        assert primary.call("CONFIG", "SET", "single-shard-databases", rule) == "OK"
        wait_for(lambda: all(map(has_format_2, nodes)))
        primary.call("BGREWRITEAOF")
        assert has_format_2(primary) == bool(rule)


def test_the_program_and_its_files_name_the_version(start):
    node = start("apus", "--appendonly", "yes", "--aof-use-rdb-preamble", "no", cluster=True)
    node.add_slots(0, 16383)
    wait_for(lambda: node.call("SET", "a", 1) == "OK", what="the node accepts writes")
    node.call("BGREWRITEAOF")
    wait_for(lambda: b"aof_rewrite_in_progress:0" in node.call("INFO"), what="the rewrite ends")
    assert node.call("SET", "b", 2) == node.call("SAVE") == "OK"
    assert node.client().info()["apus_version"] == VERSION
    node.stop()

    assert f" v={VERSION} " in subprocess.check_output([APUS[0], "--version"], text=True)
    assert f"apus-ver{chr(len(VERSION))}{VERSION}".encode() in (node.folder / "dump.rdb").read_bytes()
    assert f"\nvars apusFormat 1 apusVersion {VERSION}\n" in (node.folder / "nodes.conf").read_text()
    parts = list(node.folder.glob("appendonlydir/*.aof"))
    assert len(parts) == 2 and all(
        part.read_bytes().startswith(f"#[\r\n#APUS 1 {VERSION}\r\n".encode()) for part in parts
    )


@pytest.mark.parametrize("block_end", [b"#]", b"#END "], ids=["same marks", "other marks"])
def test_a_newer_append_only_file_is_refused_and_left_as_it_is(start, block_end):
    node = start("apus", "--appendonly", "yes", "--aof-timestamp-enabled", "yes")
    node.call("SET", "key", "value")
    node.stop()
    (part,) = node.folder.glob("appendonlydir/*.incr.aof")
    newer = part.read_bytes().replace(b"#APUS 1 ", b"#APUS 3 ").replace(b"#]", block_end)
    part.write_bytes(newer)

    assert node.launch().wait() == 1
    assert "its format 3 is newer than 2" in node.log() and "--fix" not in node.log()
    for goal in ["--fix"], ["--truncate-to-timestamp", "1"]:
        repair = subprocess.run([APUS[0], "check", "aof", *goal, part], input="y\n", capture_output=True, text=True)
        assert repair.returncode == 1 and "its format 3 is newer than 2" in repair.stdout
    assert part.read_bytes() == newer


def test_a_newer_nodes_file_is_refused_and_left_as_it_is(start):
    node = start(cluster=True)
    node.stop()
    file = node.folder / "nodes.conf"
    newer = file.read_text().replace("apusFormat 1", "apusFormat 2").replace("myself,", "myself,unheard-of,")
    file.write_text(newer)

    assert node.launch().wait() == 1
    assert "its format 2 is newer than 1" in node.log() and "corrupted" not in node.log()
    assert file.read_text() == newer


def test_the_sample_configuration_states_the_defaults(start):
    plain, sampled = start(), start(start=False)
    settings = re.findall(r"^# (.*)", (ROOT / "apus.conf").read_text(), re.MULTILINE)
    (sampled.folder / "apus.conf").write_text("\n".join(settings))
    sampled.options.insert(0, "apus.conf")
    defaults, loaded = plain.client().config_get("*"), sampled.start().client().config_get("*")
    assert len(settings) > 200 and {name for name in defaults if defaults[name] != loaded[name]} == {"port", "dir"}
