"""`apus cluster` logs in as redis-cli does, and names the cause if it cannot reach a node or make two meet."""

import random
import urllib.parse

import pytest

import tool
from certificates import Authority
from differential import SEED
from nodes import free_port
from tool import address, form, run

pytestmark = pytest.mark.apus_only


def failure(*words, **variables):
    return run("status", *words, code=1, **variables).stderr


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    authority = Authority(tmp_path_factory.mktemp("authority"))
    authority.issue("server", "-addext", "subjectAltName=DNS:localhost")
    return authority


@pytest.fixture(scope="module")
def secure(lasting, authority):
    return authority.start(lasting, "apus", cluster=True)


@pytest.fixture(scope="module")
def guarded(lasting):
    node = lasting("apus", cluster=True)
    node.call("ACL", "SETUSER", "ann", "on", ">p@ss:/ %é", "~*", "+@all")
    wire = node.wire()
    wire.call("CONFIG", "SET", "requirepass", "-sésame")
    node.admin = wire
    yield node
    wire.close()


# Causes


@pytest.mark.parametrize("options", [(), ("--cluster-secret", "a secret for the tests")])
@pytest.mark.parametrize("uses_tls", [False, True])
def test_a_port_with_another_purpose_is_named(start, authority, options, uses_tls):
    web = free_port()
    node = start("apus", "--http-port", web, *options, cluster=True)
    tls = authority.tool_options() if uses_tls else []

    assert f"cluster bus. Name the port for clients, which is usually {node.port}" in failure(node.port + 10000, *tls)
    assert "is an HTTP port" in failure(web, *tls)
    if uses_tls:
        assert "does not use TLS" in failure(node, *tls, "--timeout", 1)


def test_each_failure_of_tls_has_its_own_message(secure, authority, tmp_path):
    other = Authority(tmp_path)
    certificate, key = other.files("client")

    assert "answers like a TLS server" in failure(secure)
    assert "not signed by a trusted CA" in failure(secure, *other.tool_options())
    assert "not signed by a trusted CA" in failure(f"rediss://{address(secure)}")
    assert "needs a client certificate" in failure(secure, "--cacert", authority.file)
    assert "refuses the client cert" in failure(secure, "--cacert", authority.file, "--cert", certificate, "--key", key)
    assert "cluster bus" in failure(secure.port + 10000, *authority.tool_options())


def test_a_missing_client_certificate_is_named_with_tls_1_2(start, authority):
    node = authority.start(start, "apus", "--tls-protocols", "TLSv1.2", cluster=True)

    assert "needs a client certificate" in failure(node, "--cacert", authority.file)


@pytest.mark.parametrize(
    "secrets, cause", [(("one", "other"), "`cluster-secret` differs"), (("", "one"), "has a `cluster-secret`")]
)
def test_nodes_with_different_secrets_are_not_awaited(start, secrets, cause):
    member, newcomer = (start("apus", "--cluster-secret", secret, cluster=True) for secret in secrets)

    assert cause in run("create", member, newcomer, "--yes", code=1).stderr
    for node in member, newcomer:
        node.call("CLUSTER", "RESET")
    member.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    assert cause in run("add", newcomer, "--node", member, "--yes", code=1).stderr


def test_a_request_that_is_too_large_names_the_limit(start):
    source, (target,) = start("apus", "--repl-diskless-sync-delay", 0), form(start, 1, "--proto-max-bulk-len", "1mb")
    source.call("SET", "large", random.Random(1).randbytes(3 << 20))

    assert "proto-max-bulk-len" in run("import", source, "--node", target, "--until-idle", "--yes", code=1).stderr


# Host names


def test_the_host_name_is_checked_on_request(secure, authority):
    tls, name = authority.tool_options(), f"localhost:{secure.port}"

    run("call", "PING", "--node", secure, *tls)
    run("call", "PING", "--node", name, *tls, "--verify-hostname")
    run("call", "PING", "--node", secure, *tls, "--verify-hostname", "--sni", "localhost")
    assert "not for the host name 127.0.0.1" in failure(secure, *tls, "--verify-hostname")
    assert "not for the host name other.test" in failure(name, *tls, "--verify-hostname", "--sni", "other.test")


def test_the_authorities_of_the_system_count_only_with_the_right_name(secure, authority):
    certificate, key = authority.files("client")
    identity, system = ("--cert", certificate, "--key", key), {"SSL_CERT_FILE": str(authority.file)}

    run("call", "PING", "-u", f"rediss://localhost:{secure.port}", *identity, **system)
    assert "not for the host name" in failure(f"rediss://{address(secure)}", *identity, **system)


# Passwords


def test_a_url_or_an_option_has_the_password(guarded):
    place = address(guarded)

    def user(*words, **variables):
        return run("call", "ACL", "WHOAMI", *words, **variables).stdout.split()[-1]

    assert user("-u", place, "-a", "-sésame", "--no-auth-warning") == "default"
    assert user("--node", f"redis://:-s%C3%A9same@{place}/0", APUS_PASSWORD="wrong") == "default"
    assert user("--node", f"redis://-sésame@{place}") == "default"
    assert user(APUS_NODE=f"REDIS://ann:p@ss:/%20%25é@{place}/") == "ann"
    assert user("-u", f"redis://ann:wrong@{place}", "-a", "p@ss:/ %é") == "ann"
    run("call", "ACL", "SETUSER", "bob", "-@all", "-u", place, "-a", "-sésame")


def test_any_password_survives_a_url_and_no_error_shows_it(guarded):
    generator = random.Random(SEED)
    for _ in range(8):
        password = b"hidden" + generator.randbytes(generator.randrange(12))
        assert guarded.admin.call("ACL", "SETUSER", "any", "reset", "on", b">" + password, "+@all") == "OK"
        url = f"redis://any:{urllib.parse.quote(password, safe='')}@{address(guarded)}"
        run("call", "PING", "-u", url)

        start, end = url.split("@")
        for damaged in f"{start}%z@{end}", f"{url}/3", f"{url}:x", "x" + url, url[8:], f"{start}@:99999":
            assert "hidden" not in run("status", damaged, code=64).stderr, (SEED, damaged)


@pytest.mark.parametrize(
    "words",
    [
        ("status", "-ahidden"),
        ("status", "1", "redis://:hidden@127.0.0.1:1"),
        ("status", "redis://ann:hidden:127.0.0.1:1"),
        ("status", "--timeout=redis://:hidden@127.0.0.1:1"),
        ("backup", "redis://:hidden@127.0.0.1:1", "--node", "1"),
        ("restore", "redis://:hidden@127.0.0.1:1", "--node", "1"),
    ],
)
def test_no_typing_error_shows_a_password(words):
    done = run(*words, code=64)
    assert "Error" in done.stderr and "hidden" not in done.stderr + done.stdout


def test_urls_name_the_nodes_of_changes_and_the_source_of_an_import(start):
    source = start("apus", "--repl-diskless-sync-delay", 0)
    source.call("SET", "key", "value")
    source.call("CONFIG", "SET", "requirepass", "old")
    nodes = [start("apus", "--requirepass", "new", "--masterauth", "new", cluster=True) for _ in range(2)]
    first, second = (f"redis://:new@{address(node)}" for node in nodes)

    run("create", first, "--yes")
    run("add", second, "--node", nodes[0], "--yes")
    run("call", "CONFIG", "SET", "masterauth", "", "-u", first)
    assert "set masterauth" in run("move", 0, "--to", second, "--yes", code=1).stderr
    run("call", "CONFIG", "SET", "masterauth", "new", "-u", first)
    run("move", 0, "--to", second, "--yes")
    run("import", f"redis://default:old@{address(source)}", "-u", first, "--until-idle", "--yes")

    with nodes[0].wire() as wire:
        assert wire.pipeline([("AUTH", "new"), ("GET", "key")]) == ["OK", b"value"]
    stranger = run("failover", "redis://:hidden@127.0.0.1:1", "-u", first, "--yes", code=1)
    assert stranger.stderr == "127.0.0.1:1 is no member of the cluster.\n"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
def test_a_password_file_may_have_any_encoding(guarded, tmp_path, encoding):
    (tmp_path / "password").write_bytes("-sésame\r\n".encode(encoding))

    assert (
        tool.result("call", "PING", "--node", guarded, "--password-file", tmp_path / "password")[0]["reply"] == "PONG"
    )


@pytest.mark.parametrize(
    "text, hint",
    [("-sésame \t", "ends with a space"), ("\xa0-sésame", "begins with a space"), ("“-sésame”", "curly quotes")],
)
def test_a_refused_password_is_examined(guarded, tmp_path, text, hint):
    (tmp_path / "password").write_text(text + "\n")

    message = failure(guarded, "--password-file", tmp_path / "password")

    assert hint in message and "sésame" not in message
