"""`apus init` writes files that a server accepts, or none. test_manual.py starts a cluster from them."""

import http.client
import random
import socket
import ssl
import subprocess

import pytest
import redis
from redis.cache import CacheConfig

from nodes import APUS, free_port
from wire import wait_for_value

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
    assert len({*before.values(), *contents(other).values()}) == 10
    assert {path.stat().st_mode & 0o777 for path in one.iterdir()} == {0o600}


def test_a_server_reads_the_files_in_a_folder_with_an_unusual_name(start, tmp_path):
    folder = tmp_path / 'mein "Läden" #1'
    node = start("apus", start=False, cluster=True)
    init(folder, "--port", node.port, "--maxmemory", "64mb")
    node.options = [str(folder / "apus.conf"), *node.options, "--http-port", "0", "--gateway-port", "0"]

    with node.start().wire() as wire:
        assert wire.call("AUTH", "admin", (folder / "admin-password").read_text().strip()) == "OK"
        assert wire.call("CONFIG", "GET", "maxmemory")[1] == b"67108864"


@pytest.mark.parametrize(
    ("options", "values"),
    [
        ([], [b"8-15", b"8-15", b"noeviction", b""]),
        (["--cache"], [b"8-15", b"8-15", b"allkeys-lru", b""]),
        (["--cache-databases", "0-3"], [b"8-15", b"4-15", b"allkeys-lru", b"0-3"]),
        (["--cache-databases", "1,9", "--cache"], [b"8 10-15", b"8 10-15", b"allkeys-lru", b"1 9"]),
        (["--cache-databases", "0-15"], [b"", b"", b"allkeys-lru", b"0-15"]),
    ],
)
def test_queues_get_protected_databases_on_one_shard(start, tmp_path, options, values):
    folder, node = tmp_path / "shop", start("apus", start=False, cluster=True)
    init(folder, "--port", node.port, *options)
    node.options = [str(folder / "apus.conf"), *node.options, "--http-port", "0", "--gateway-port", "0"]
    names = ["single-shard-databases", "noeviction-databases", "maxmemory-policy", "cache-databases"]

    with node.start().wire() as wire:
        wire.call("AUTH", "admin", (folder / "admin-password").read_text().strip())
        # CONFIG GET shows the placement of the cluster, which a new node proposes at its first tick.
        wait_for_value(values, lambda: [wire.call("CONFIG", "GET", name)[1] for name in names])


def test_the_cache_of_redis_py_accepts_the_version_and_the_files_stay_portable(start, tmp_path):
    folder, node = tmp_path / "shop", start("apus", start=False, cluster=True)
    init(folder, "--port", node.port)
    node.options = [str(folder / "apus.conf"), *node.options, "--http-port", "0", "--gateway-port", "0"]
    login = {"username": "admin", "password": (folder / "admin-password").read_text().strip()}

    with redis.Redis(*node.start().address, protocol=3, cache_config=CacheConfig(), **login) as client:
        assert "t" in client.client_info()["flags"]
        assert client.config_get("rdb-min-version") == {"rdb-min-version": "10"}


def test_a_cache_needs_a_memory_limit(tmp_path):
    assert "--cache needs" in init(tmp_path, "--cache", "--maxmemory", 0).stderr and not contents(tmp_path)


@pytest.mark.parametrize(
    "option",
    [
        "--nodes=5",
        "--replicas=-1",
        "--port=60000",
        "--maxmemory=much",
        "--maxmemory=4",
        "--tls-host=a",
        "--archive-url=x",
        "--seeds=a:b",
    ],
)
def test_a_bad_option_writes_no_file(tmp_path, option):
    result = init(tmp_path, option)

    assert result.returncode and option[2:].split("=")[0] in result.stderr.splitlines()[0] and not contents(tmp_path)


def test_a_folder_after_the_seeds_is_not_taken_for_a_seed(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    assert "before --seeds" in init("--seeds", "127.0.0.1", "shop").stderr and not contents(tmp_path)


@pytest.mark.parametrize(("size", "line"), [("4GiB", "4gb"), ("1.5gb", "1536mb"), ("512Mi", "512mb"), ("1m", None)])
def test_a_size_may_be_written_as_elsewhere(tmp_path, size, line):
    result = init(tmp_path, "--maxmemory", size)

    assert f"maxmemory {line}\n" in contents(tmp_path)["apus.conf"] if line else "Did you mean" in result.stderr


def test_no_size_crashes_the_tool(tmp_path):
    generator = random.Random(83)
    for number in range(25):
        size = "".join(generator.choices(["9" * 19, "0", ".", "1", "tb", "Gi", " ", "e9", "٣"], k=3))
        assert init(tmp_path / str(number), f"--maxmemory={size}").returncode in (0, 64), size


def test_a_strict_client_accepts_the_certificates(start, tmp_path):
    folder, node = tmp_path / "shop", start("apus", start=False, cluster=True)
    init(folder, "--port", node.port, "--tls", "--tls-host", "db.example")
    http_port = free_port()
    ports = ["--port", "0", "--http-port", str(http_port), "--gateway-tls-port", "0"]
    node.options = [str(folder / "apus.conf"), *node.options, *ports]
    node.start()
    context = ssl.create_default_context(cafile=folder / "ca.crt")
    context.verify_flags |= ssl.VERIFY_X509_STRICT

    for host in ("127.0.0.1", "localhost", "db.example"):
        with context.wrap_socket(socket.create_connection(node.address), server_hostname=host) as link:
            link.sendall(b"AUTH metrics " + (folder / "metrics-password").read_bytes())
            assert link.recv(100) == b"+OK\r\n"
    console = http.client.HTTPSConnection("127.0.0.1", http_port, context=context, timeout=10)
    console.request("GET", "/metrics")
    assert console.getresponse().status == 401
    assert "also those of the console" in contents(folder)["apus.conf"]


@pytest.mark.parametrize(
    ("words", "advice"),
    [
        ("sever", "'apus server'"),
        ("cluster stauts 7000", "'apus cluster status'"),
        ("archive extrct", "'apus archive extract'"),
        ("check foo.rdb", "'apus check rdb foo.rdb'"),
        ("cluster backup 127.0.0.1:1", "--node 127.0.0.1:1"),
        ("cluster move", "See 'apus cluster move --help'"),
    ],
)
def test_a_typing_mistake_gets_a_suggestion(words, advice):
    result = subprocess.run([APUS[0], *words.split()], capture_output=True, text=True, timeout=30)

    assert result.returncode and advice in result.stderr
