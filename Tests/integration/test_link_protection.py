"""Links between nodes notice changed bytes, and are closed to the certificates of clients."""

import contextlib
import socket
import threading

import pytest

from certificates import Authority, secure_wire
from gateways import TAGS, Cluster, is_error, start_member
from nodes import free_port

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


@contextlib.contextmanager
def changing_relay(port, target):
    """Passes connections on, and turns each `price-100` into `price-900`."""

    def pump(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data.replace(b"price-100", b"price-900"))
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                near, far = listener.accept()[0], socket.create_connection(("127.0.0.1", target))
                for ends in (near, far), (far, near):
                    threading.Thread(target=pump, args=ends, daemon=True).start()

    with socket.create_server(("127.0.0.1", port)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield
        listener.shutdown(socket.SHUT_RDWR)


def test_a_changed_byte_reaches_neither_the_owner_nor_the_client(start, workers):
    port, large = free_port(), bytes(range(256)) * 8000
    owner = start_member(start, "--cluster-announce-bus-port", port, workers=workers)
    with changing_relay(port, owner.port + 10000):
        entry = Cluster([owner, start_member(start, workers=workers), start_member(start)]).primaries[1]
        assert entry.gateway.call("SET", "{b}", large) == "OK" and entry.gateway.call("GET", "{b}") == large

        assert is_error(entry.gateway.call("SET", "{b}", "price-100"))
        assert owner.call("GETSET", "{b}", "price-100") == large
        assert is_error(entry.gateway.call("GET", "{b}"), "CLUSTERDOWN The command has not run: ")

        assert "changed on their way" in owner.log() and "changed on their way" in entry.log()


def test_a_search_whose_answer_is_always_changed_fails_before_the_timeout(start, workers):
    port = free_port()
    owner = start_member(start, "--cluster-announce-bus-port", port, workers=workers)
    with changing_relay(port, owner.port + 10000):
        entry = Cluster([owner, start_member(start, workers=workers), start_member(start)]).primaries[1]
        assert entry.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT") == "OK"
        assert owner.call("HSET", "{b}", "t", "price-100") == 1

        assert is_error(entry.call("FT.SEARCH", "i", "*"), "CLUSTERDOWN The command has not run: ")


def takes_link(node, context):
    with contextlib.suppress(OSError), secure_wire((node.host, node.port + 10000), context) as wire:
        wire.send(f"GATEWAY1{node.id}{node.id}".encode())
        return wire.socket.recv(1) == b"\x04"
    return False


def test_only_the_named_certificates_open_a_link(start, tmp_path):
    authority = Authority(tmp_path)
    authority.issue("pod", "-addext", "subjectAltName=DNS:a.nodes.example,URI:spiffe://example/node")
    node = authority.start(start, "apus", cluster=True)
    assert "open-bus" not in node.info()["cluster_findings"]
    node.call("ACL", "SETUSER", "shop", "on", ">a long password")
    assert "open-bus" in node.info()["cluster_findings"] and takes_link(node, authority.context("client"))

    for names, member in ("server", "server"), ("x .nodes.example", "pod"), ("spiffe://example/node", "pod"):
        assert node.call("CONFIG", "SET", "tls-cluster-names", names) == "OK"

        assert "open-bus" not in node.info()["cluster_findings"]
        assert [name for name in ("client", "server", "pod") if takes_link(node, authority.context(name))] == [member]


def test_members_with_these_names_form_a_cluster_with_a_gateway(start, workers, tmp_path):
    authority, port = Authority(tmp_path), free_port()
    options = [("--gateway-tls-port", port), (), ()]
    Cluster(
        [
            authority.start(start, "apus", "--tls-cluster-names", "server", *own, cluster=True, workers=workers)
            for own in options
        ]
    )

    with secure_wire(("127.0.0.1", port), authority.context()) as wire:
        assert wire.pipeline([("INCR", tag) for tag in TAGS]) == [1, 1, 1]
