"""`apus init` writes files that a server accepts, or none. test_manual.py starts a cluster from them."""

import subprocess

import pytest

from nodes import APUS

pytestmark = pytest.mark.apus_only


def init(*words):
    return subprocess.run([APUS[0], "init", *map(str, words)], capture_output=True, text=True, timeout=30)


def contents(folder):
    return {path.name: path.read_text() for path in folder.iterdir()}


def test_the_secrets_are_private_new_and_never_replaced(tmp_path):
    one, other = tmp_path / "one", tmp_path / "other"
    assert (init(one).returncode, init(other).returncode) == (0, 0)
    before = contents(one)

    assert "exists" in init(one).stderr and contents(one) == before
    assert len({*before.values(), *contents(other).values()}) == 8
    assert {path.stat().st_mode & 0o777 for path in one.iterdir()} == {0o600}


def test_a_server_reads_the_files_in_a_folder_with_an_unusual_name(start, tmp_path):
    folder = tmp_path / 'mein "Läden" #1'
    node = start("apus", start=False, cluster=True)
    init(folder, "--port", node.port, "--maxmemory", "64mb")
    node.options = [str(folder / "apus.conf"), *node.options, "--http-port", "0", "--gateway-port", "0"]

    with node.start().wire() as wire:
        assert wire.call("AUTH", "admin", (folder / "admin-password").read_text().strip()) == "OK"
        assert wire.call("CONFIG", "GET", "maxmemory")[1] == b"67108864"


@pytest.mark.parametrize(("options", "policy"), [([], b"noeviction"), (["--cache"], b"allkeys-lru")])
def test_queues_get_protected_databases_on_one_shard(start, tmp_path, options, policy):
    folder, node = tmp_path / "shop", start("apus", start=False, cluster=True)
    init(folder, "--port", node.port, *options)
    node.options = [str(folder / "apus.conf"), *node.options, "--http-port", "0", "--gateway-port", "0"]
    names = ["single-shard-databases", "noeviction-databases", "maxmemory-policy"]

    with node.start().wire() as wire:
        wire.call("AUTH", "admin", (folder / "admin-password").read_text().strip())
        assert [wire.call("CONFIG", "GET", name)[1] for name in names] == [b"8-15", b"8-15", policy]


def test_a_cache_needs_a_memory_limit(tmp_path):
    assert "--cache needs" in init(tmp_path, "--cache", "--maxmemory", 0).stderr and not contents(tmp_path)


@pytest.mark.parametrize(
    "option", ["--nodes=5", "--replicas=-1", "--port=60000", "--maxmemory=much", "--archive-url=x", "--seeds=a:b"]
)
def test_a_bad_option_writes_no_file(tmp_path, option):
    result = init(tmp_path, option)

    assert result.returncode and option[2:].split("=")[0] in result.stderr.splitlines()[0] and not contents(tmp_path)


def test_a_folder_after_the_seeds_is_not_taken_for_a_seed(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    assert "before --seeds" in init("--seeds", "127.0.0.1", "shop").stderr and not contents(tmp_path)
