"""The HTTP port: its probes, /metrics, TLS and limits. docs/security.md states the rules."""

import contextlib
import http.client
import pathlib
import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial

import pytest

from certificates import Authority
from networks import Network
from nodes import ROOT
from web import basic, start_with_web
from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


@pytest.fixture(scope="module")
def node(lasting):
    return start_with_web(lasting)


def status(node, path):
    return node.web.get(path).status


def connect(node):
    return socket.create_connection((node.web.host, node.web.port), timeout=20)


def test_the_library_is_loaded_only_for_the_port(start, node):
    def has_library(server):
        return "libmicrohttpd" in pathlib.Path(f"/proc/{server.process.pid}/maps").read_text()

    assert has_library(node) and not has_library(start("apus"))


def test_a_port_in_use_ends_the_start(start, node):
    second = start("apus", "--http-port", node.web.port, start=False).launch()
    assert second.wait() == 1
    assert f"Failed listening on port {node.web.port} (http)" in second.log()


def test_probes_need_no_password_and_reveal_nothing(start):
    node = start_with_web(start, "--requirepass", "secret")
    for path in ("/healthz", "/readyz"):
        answer = node.web.get(path, Host="any.example")
        assert (answer.status, answer.text) == (200, "ok\n")


def test_a_node_is_ready_when_its_cluster_is_up(start):
    node = start_with_web(start, cluster=True)
    assert (status(node, "/healthz"), status(node, "/readyz")) == (200, 503)
    node.add_slots(0, 16383)
    wait_for_value(200, lambda: status(node, "/readyz"))


def test_a_replica_is_ready_while_it_follows_its_primary(start):
    primary = start("apus", "--repl-diskless-sync-delay", 0)
    replica = start_with_web(start, "--replicaof", primary.host, primary.port)
    wait_for_value(200, lambda: status(replica, "/readyz"))
    primary.kill()
    wait_for_value(503, lambda: status(replica, "/readyz"))


def test_a_node_that_loads_is_healthy_but_not_ready(start):
    node = start_with_web(start)
    node.client().mset({f"key{number}": number for number in range(300)})
    node.call("SAVE")
    node.kill()
    node.options += ["--key-load-delay", "100000"]
    node.launch()
    wait_for(lambda: node.log().count("Server initialized") == 2)
    wait_for_value(200, lambda: status(node, "/healthz"))
    assert status(node, "/readyz") == 503


def test_a_stuck_worker_is_not_healthy(start):
    node = start_with_web(start, "--enable-debug-command", "yes", "--cluster-node-timeout", 1000)
    with node.wire() as wire:
        wire.send(b"DEBUG SLEEP 60\r\n")
        wait_for_value(503, lambda: status(node, "/healthz"), every=0.2)


def test_metrics_are_read_as_a_user(start):
    users = ["--user", "scraper", "on", ">one", "+metrics", "--user", "other", "on", ">two", "+get"]
    node = start_with_web(start, "--requirepass", "secret", *users)
    anonymous = node.web.get("/metrics")
    assert anonymous.status == 401 and anonymous.headers["WWW-Authenticate"].startswith("Basic ")
    visitor = replace(node.web, source="127.0.0.9")
    logins = [basic("scraper", "wrong"), basic("other", "two"), "Basic ???", "Bearer one"]
    assert [visitor.get("/metrics", Authorization=login).status for login in logins] == [401, 403, 401, 401]

    log = node.client(password="secret").acl_log()
    assert [(entry["reason"], entry["username"]) for entry in log] == [("command", "other"), ("auth", "scraper")]
    assert all(entry["client-info"]["addr"].startswith("127.0.0.9:") for entry in log)
    answer = visitor.get("/metrics", Authorization=basic("scraper", "one"))
    assert answer.headers["Content-Type"].startswith("text/plain; version=0.0.4")
    assert "\nredis_connected_clients " in answer.text


def test_the_port_works_beside_only_a_unix_socket(start, tmp_path_factory):
    node = start_with_web(start, "--port", 0, "--unixsocket", tmp_path_factory.mktemp("unix") / "socket")
    assert node.web.log_in().run("ECHO", "hello") == "hello"


def test_tls_has_the_certificates_and_rules_of_the_node(start, tmp_path):
    authority = Authority(tmp_path)
    node = start_with_web(partial(authority.start, start))
    certified, stranger = (replace(node.web, context=authority.context(name)) for name in ("client", None))
    assert [stranger.get(path).status for path in ("/healthz", "/", "/metrics")] == [200, 403, 403]
    assert "Secure" in certified.post("/api/login", {}).headers["Set-Cookie"]
    session, value = certified.log_in(), "0123456789" * 90_000
    assert session.run("SET", "large", value) == "OK"
    assert session.run("MGET", *["large"] * 8) == [value] * 8
    with pytest.raises(ConnectionError):
        node.web.get("/healthz")

    node.call("CONFIG", "SET", "tls-auth-clients", "no")
    assert stranger.log_in().run("PING") == "PONG"
    wait_for(lambda: node.descriptor_count() < 30, what="the tunnels are closed")


def test_every_file_of_the_console_is_served(node):
    folder = ROOT / "Sources/C/CPages/web"
    served = {path: node.web.get(f"/{path.relative_to(folder)}").body for path in folder.rglob("*.*")}
    assert served and served == {path: path.read_bytes() for path in served}
    assert [status(node, path) for path in ("/../apus.conf", "/nothing.js", "/api/run")] == [404, 404, 405]


def test_large_requests_and_replies_are_refused(node):
    assert node.web.request("POST", "/api/login", headers={"Content-Length": str(2**20 + 1)}).status == 413
    with pytest.raises(ConnectionError):
        node.web.request("POST", "/api/login", iter([b" " * 2**16] * 64))
    with connect(node) as connection:
        connection.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\nLong: " + b"x" * 2**15)
        assert connection.recv(12) == b"HTTP/1.1 431"

    node.call("SETRANGE", "large", 9 << 20, "x")
    answer = node.web.log_in().attempt("run", commands=[["GET", "large"]])
    assert answer.status == 502 and "larger than 8 MiB" in answer.text


def test_a_response_that_is_read_slowly_evicts_no_key(start):
    node = start_with_web(start, "--maxmemory-policy", "allkeys-random")
    node.call("SETRANGE", "large", 7 << 20, "x")  # JSON needs six bytes for each zero.
    node.call("CONFIG", "SET", "maxmemory", node.client().info("memory")["used_memory"] + (20 << 20))
    headers = node.web.log_in().headers | {"Content-Type": "application/json"}
    with contextlib.closing(http.client.HTTPConnection(node.web.host, node.web.port, timeout=30)) as connection:
        connection.request("POST", "/api/run", '{"commands": [["GET", "large"]]}', headers)
        response = connection.getresponse()
        assert response.length > 40 << 20
        time.sleep(3)  # The node measures its heap each second, and believes the second measurement.
        assert node.call("SET", "small", 1) == "OK"
        assert node.call("DBSIZE") == 2


def test_slow_requests_hold_up_nobody_and_are_ended(node):
    with contextlib.ExitStack() as stack:
        slow = [stack.enter_context(connect(node)) for _ in range(150)]
        for connection in slow[-100:]:
            connection.sendall(b"GET / HTTP/1.1\r\nSlow: ")
        assert node.web.log_in().run("PING") == "PONG"
        assert slow[0].recv(1) == b""

        began = time.monotonic()
        with pytest.raises(ConnectionError):
            while time.monotonic() - began < 20:
                slow[-1].sendall(b"x")
                time.sleep(0.2)


def test_one_peer_cannot_occupy_all_threads(node):
    session = node.web.log_in()
    with ThreadPoolExecutor(16) as pool:
        waiting = [pool.submit(session.run, "BLPOP", "queue", "9") for _ in range(16)]
        wait_for_value(16, lambda: node.client().info("clients")["blocked_clients"])
        assert session.attempt("session").status == 429
        assert status(node, "/healthz") == 200
        assert replace(node.web, source="127.0.0.9").log_in().run("RPUSH", "queue", *["x"] * 16) == 16
        assert [future.result() for future in waiting] == [["queue", "x"]] * 16


@pytest.mark.not_in_sample
def test_protected_mode_applies_to_the_address_of_the_peer(start):
    with Network() as network:
        node = start_with_web(partial(network.start_node, start), "--protected-mode", "yes", "--http-bind", "*")
        web = replace(node.web, host=node.host)
        assert [web.get(path).status for path in ("/healthz", "/", "/metrics")] == [200, 403, 403]
        assert "protected mode" in web.post("/api/login", {}).text
        subprocess.run(
            [*node.prefix, "redis-cli", "-p", str(node.port), "CONFIG", "SET", "requirepass", "word"], check=True
        )
        assert web.log_in(password="word").run("PING") == "PONG"
