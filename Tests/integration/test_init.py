"""`apus init` writes files that a server accepts, or none. test_manual.py starts a cluster from them."""

import base64
import contextlib
import http.client
import random
import re
import socket
import ssl
import subprocess
from itertools import pairwise

import pytest
import redis
from redis.cache import CacheConfig

from names import name_server
from nodes import APUS, ROOT, free_port
from wire import Wire, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


def init(*words, env=None):
    return subprocess.run([APUS[0], "init", *map(str, words)], env=env, capture_output=True, text=True, timeout=30)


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
        "--cache-databases=16",
        "--http-bind=node1",
        "--http-bind=0.0.0.0,10.0.0.1",
        "--http-bind=",
        "--http-host=node1",
        "--app=jobs",
        "--app=jobs:",
        "--app=jobs:16",
        "--app=jobs:0-4294967295",
        "--app=:1",
        "--app=../jobs:1",
        "--app=admin:1",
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
    init(folder, "--port", node.port, "--tls", "--tls-host", "db.example", env=name_server(tmp_path))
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


@pytest.mark.parametrize("name", ["My Cluster", "it's `a` $HOME;\t*"])
def test_the_printed_command_can_be_pasted(tmp_path, name):
    (line,) = re.findall("`(apus server [^`]*)`", init(tmp_path / name).stdout)

    words = subprocess.check_output(["bash", "-c", f"apus() {{ printf '%s\\0' \"$@\"; }}; {line}"], text=True)

    assert words.split("\0") == ["server", str(tmp_path / name / "apus.conf"), "--dir", ".", ""]


@pytest.mark.parametrize("binds", [["127.0.0.2", "192.0.2.1"], ["*"]])
def test_prometheus_reaches_the_metrics_by_the_names_of_the_nodes(start, tmp_path, binds):
    folder, node, port = tmp_path / "shop", start("apus", start=False, cluster=True), free_port()
    names = [f"node{number}.test" for number in range(20)]
    options = [*(f"--http-bind={bind}" for bind in binds), *(f"--http-host={name}" for name in names)]
    assert "plain text" in init(folder, "--port", node.port, *options, "--seeds", "seed.test").stdout
    own = ["--bind", "127.0.0.1", "--cluster-seeds", "", "--http-port", str(port), "--gateway-port", "0"]
    node.options = [str(folder / "apus.conf"), *node.options, *own]
    node.start()
    login = b"Basic " + base64.b64encode(b"metrics:" + (folder / "metrics-password").read_bytes().strip())

    def status(name, **headers):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.2", port, timeout=10)) as link:
            link.request("GET", "/metrics", headers={"Host": f"{name}:{port}", **headers})
            return link.getresponse().status

    assert [status(name, Authorization=login) for name in (names[-1], "seed.test", "other.test")] == [200, 200, 403]
    assert status(names[0]) == 401


def test_each_program_has_only_its_databases(start, tmp_path):
    folder, ports, gateway = tmp_path / "shop", [free_port() for _ in range(3)], free_port()
    seeds = [f"127.0.0.1:{port}" for port in ports]
    done = init(folder, "--replicas", 0, "--app", "jobs:8", "--app", "web:1-2", "--seeds", *seeds)
    for port, gateway_port in zip(ports, [gateway, 0, 0], strict=True):
        node = start("apus", "--http-port", 0, "--gateway-port", gateway_port, port=port, start=False, cluster=True)
        node.options.insert(0, str(folder / "apus.conf"))
        node.start()

    for name, other in ("jobs", 1), ("web", 8):
        (url,) = re.findall(rf"redis://{name}:\S+\d", done.stdout)
        password = (folder / f"{name}-password").read_text().strip()
        with redis.from_url(url.replace("PASSWORD@HOST:9000", f"{password}@127.0.0.1:{gateway}")) as client:
            wait_for(lambda client=client: is_served(client), 60, 0.2)
            assert client.pipeline().incr("a").incr("b").execute() == [2, 3]
            assert client.eval("return redis.call('GET', 'c')", 0) == b"3"
            assert sorted(client.scan_iter()) == [b"a", b"b", b"c"]
            for words in ["SELECT", 0], ["SELECT", other], ["MOVE", "a", other], ["FLUSHALL"], ["CONFIG", "GET", "*"]:
                with pytest.raises(redis.exceptions.NoPermissionError):
                    client.execute_command(*words)
            with pytest.raises(redis.exceptions.NoPermissionError):
                client.execute_command("FT.DROPINDEX", "of-database-0")
            with pytest.raises(redis.ResponseError, match="ACL|permissions"):
                client.eval(f"redis.call('SELECT', {other}) return redis.call('GET', 'a')", 0)
            assert client.flushdb()
        with Wire(("127.0.0.1", gateway)) as wire:
            assert "NOPERM" in str(wire.pipeline([("AUTH", name, password), ("GET", "a")])[1])


def is_served(client):
    with contextlib.suppress(redis.RedisError):
        return client.mset({"a": 1, "b": 2, "c": 3})


def test_the_chart_and_compose_have_the_same_settings(tmp_path):
    """Tests/packaging compares the arguments of the chart with its file recommended.yaml."""
    listed = re.findall(r'name: (\S+), value: "(.*)"', (ROOT / "deploy/helm/apus/recommended.yaml").read_text())
    words = re.findall(r'(?m)^    - "?(.*?)"?$', (ROOT / "deploy/compose.yaml").read_text())
    compose = {name[2:]: value for name, value in pairwise(words) if name.startswith("--")}
    init(tmp_path / "full", "--tls")
    init(tmp_path / "small", "--replicas", 1)
    full, small = (
        dict(re.findall(r"(?m)^([a-z-]+) (.*)", contents(tmp_path / name)["apus.conf"])) for name in ("full", "small")
    )
    server_defaults = {"cluster-voters": "primaries", "replica-write-quorum": "0"}

    assert ("noeviction-databases", "8-15") in listed and set(listed) <= full.items()
    assert all(small.get(name) == (server_defaults | compose).get(name) for name, _ in listed)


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
