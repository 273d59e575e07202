"""The directives of Redis 8.10, Redis 8.12 and Valkey 9.2."""

import contextlib
import hashlib
import socket
import ssl

import pytest

from certificates import Authority, openssl
from gateways import SECRET, Cluster, is_error, multi, start_member

pytestmark = pytest.mark.apus_only


def test_tuning_is_accepted_with_a_warning(start):
    values = {"backupdirname": "b", "forkless-policy": "prefer-forkless", "hash-min-template-entries": "4"}
    values |= {"repl-compression": "lz4", "rdbcompression": "zstd", "stream-stats": "yes"}
    values |= {"json-auto-create-deep-paths": "yes", "json-legacy-rdb-depth-limit": "no"}
    node = start("apus", *(word for name, value in values.items() for word in (f"--{name}", value)))

    assert {name: node.call("CONFIG", "GET", name)[1].decode() for name in values} == values
    assert "'repl-compression' has no effect" in node.log()
    assert node.call("SET", "a", "x" * 100_000) == node.call("SAVE") == "OK"
    assert (node.folder / "dump.rdb").stat().st_size < 10_000


@pytest.mark.parametrize("name", ["cluster-bus-port-protected-mode", "tls-expected-peer-name", "preload-file"])
def test_a_demand_that_is_not_met_prevents_the_start(start, name):
    node = start("apus", f"--{name}", "yes", cluster=True, start=False).launch()

    assert node.wait() == 1 and name in node.log() and "Bad directive" not in node.log()


def configured(start, text):
    node = start("apus", start=False)
    (node.folder / "apus.conf").write_text(text)
    node.options.insert(0, "apus.conf")
    return node


def test_a_configuration_may_forbid_what_apus_lacks(start):
    rules = "+@all -backup -@pathhash -config|info -ts.nrange -get"
    node = configured(start, f'user app on nopass ~* {rules}\nrename-command BACKUP ""\n').start()

    assert node.call("ACL", "LIST")[0].decode().endswith(rules)
    assert node.call("ACL", "DRYRUN", "app", "CONFIG", "GET", "port") == "OK"
    assert b"no permissions" in node.call("ACL", "DRYRUN", "app", "GET", "k")
    assert "rename-command has no effect on 'backup'" in node.log()


@pytest.mark.parametrize("line", ["user app +@all -flushal", "user app +@all -@dangeros", 'rename-command FLUSHAL ""'])
def test_a_misspelled_prohibition_prevents_the_start(start, line):
    assert configured(start, line).launch().wait() == 1


def test_a_protected_bus_keeps_its_secret(start):
    node = start("apus", "--cluster-bus-port-protected-mode", "yes", "--cluster-secret", SECRET, cluster=True)

    assert "needs cluster-secret or tls-cluster" in node.call("CONFIG", "SET", "cluster-secret", "")


def test_the_last_places_belong_to_the_priority_subnets(start):
    node = start("apus", "--maxclients", 3, "--maxclients-reserved", 2, "--priority-subnets", "fd00::/8,127.0.0.2/31")
    with node.wire() as wire, contextlib.ExitStack() as stack:

        def is_accepted(host):
            link = stack.enter_context(socket.create_connection(node.address, 10, (f"127.0.0.{host}", 0)))
            link.sendall(b"PING\r\n")
            return link.recv(1) == b"+"

        for text in ("a", "/", "1.2.3", "1.2.3.4/33", "::/129", "::/-1", "1.2.3.4/"):
            assert is_error(wire.call("CONFIG", "SET", "priority-subnets", text)), text
        assert [is_accepted(host) for host in (1, 4, 2, 3, 2)] == [False, False, True, True, False]


def test_only_the_scripts_of_eval_yield_to_their_limit(start):
    node = start("apus", "--maxmemory-scripts", 2500)
    sources = [f"return {number}".ljust(1000) for number in range(4)]
    digests = [hashlib.sha1(source.encode()).hexdigest() for source in sources]
    node.call("SCRIPT", "LOAD", sources[0])

    assert [node.call("EVAL", source, 0) for source in sources] == [0, 1, 2, 3]
    assert node.call("SCRIPT", "EXISTS", *digests) == [1, 0, 1, 1]
    node.call("CONFIG", "SET", "maxmemory-scripts", 1)
    assert node.call("SCRIPT", "EXISTS", *digests) == [1, 0, 0, 1]


def test_the_limit_lets_a_transaction_bring_its_loaded_scripts(start):
    entry = Cluster([start_member(start, "--maxmemory-scripts", 1) for _ in range(3)]).nodes[0]
    calls = [("EVALSHA", entry.call("SCRIPT", "LOAD", f"return {number}"), 1, "{a}") for number in range(3)]

    with entry.gateway.wire() as wire:
        assert wire.pipeline(multi(*calls))[-1] == [0, 1, 2]


def test_only_the_named_groups_exchange_keys(start, tmp_path):
    authority = Authority(tmp_path)
    node, context = authority.start(start, "apus", "--tls-groups", "X25519"), authority.context()
    context.set_ecdh_curve("secp384r1")

    with pytest.raises((ssl.SSLError, ConnectionError)):
        node.wire(context)
    assert is_error(node.call("CONFIG", "SET", "tls-groups", "nosuch"))
    assert node.call("CONFIG", "SET", "tls-groups", "X25519:P-384") == "OK"
    with node.wire(context) as wire:
        assert wire.call("PING") == "PONG"


def test_a_client_gets_the_certificate_that_it_supports(start, tmp_path):
    authority = Authority(tmp_path)
    certificate, key = authority.files("rsa")
    issuer = ("-CA", authority.file, "-CAkey", authority.key)
    openssl(
        "req", "-x509", "-newkey", "rsa", "-noenc", "-subj", "/CN=rsa", "-out", certificate, "-keyout", key, *issuer
    )
    node = authority.start(start, "apus", "--tls-alt-cert-file", certificate, "--tls-alt-key-file", key)

    certificate, key = map(str, authority.files("client"))
    assert is_error(node.call("CONFIG", "SET", "tls-alt-cert-file", certificate, "tls-alt-key-file", key))
    assert is_error(node.call("CONFIG", "SET", "tls-alt-key-file", ""))
    for ciphers, name in (("aRSA", "rsa"), ("aECDSA", "server")):
        with node.wire(authority.context(version=ssl.TLSVersion.TLSv1_2, ciphers=ciphers)) as wire:
            assert wire.socket.getpeercert()["subject"] == ((("commonName", name),),)
