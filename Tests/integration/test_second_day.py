"""Mistakes in settings are named, changes are logged with their author, and the advice of errors can be pasted."""

import hashlib
import re

import pytest

import tool
from advice import Shop, covers, findings, paste
from wire import wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


@pytest.fixture(scope="module")
def shop(lasting, tmp_path_factory):
    return Shop(lasting, tmp_path_factory.mktemp("second-day"), 0)


def records(node):
    return re.findall(r"\* Changed by (\S+) at 127\.0\.0\.1:\d+ on (.+)", node.log())


@covers("risky-setting")
@pytest.mark.parametrize(
    ("name", "value", "meant"),
    [("archive-retention", "3M", b"93d"), ("archive-retention", 30, b"30d"), ("ts-retention-policy", 7, b"604800000")],
)
def test_a_risky_value_is_logged_found_and_mended(shop, name, value, meant):
    before = [len(node.log()) for node in shop.nodes]
    assert shop.gateway("CONFIG", "SET", name, value) == "OK"
    wait_for(
        lambda: all(re.search(f" # {name} ", node.log()[end:]) for node, end in zip(shop.nodes, before, strict=True))
    )
    assert len(shop.remedies("risky-setting")) == 1

    shop.mend("risky-setting")

    assert shop.gateway("CONFIG", "GET", name)[1] == meant


def test_a_line_that_drops_a_protected_database_is_named(start, tmp_path):
    shop = Shop(start, tmp_path, 0, "--noeviction-databases", 1)
    assert 'replaces "8-15" by "1"' in shop.nodes[0].log()

    shop.mend("risky-setting")

    assert shop.gateway("CONFIG", "GET", "noeviction-databases")[1] == b"1 8-15"
    shop.set("noeviction-databases", 1)
    shop.nodes[0].wait_for_log('# The new noeviction-databases replaces "1 8-15" by "1"')
    shop.set("archive-retention", "3M")
    count = shop.nodes[0].log().count("# archive-retention 3M")
    shop.nodes[0].restart()
    wait_for(lambda: shop.nodes[0].log().count("# archive-retention 3M") > count)


@covers("different-secret")
@pytest.mark.parametrize("way", ["command", "restart"])
def test_a_half_changed_secret_is_found_and_completed(shop, way):
    file, node = shop.folder / "cluster-secret", shop.nodes[-1]
    file.write_text(f"the secret after a {way}, which is long enough\n")
    if way == "restart":
        node.restart()
    else:
        assert shop.call(node, "CONFIG", "SET", "cluster-secret-file", str(file)) == "OK"
    wait_for(lambda: b"\napus_cluster_members_with_other_secret 2\n" in shop.call(node, "METRICS"), 20)

    shop.mend("different-secret")

    wait_for(lambda: all(shop.info(node)["cluster_secret_pending"] == "0" for node in shop.nodes), 20)
    assert shop.gateway("ACL", "SETUSER", way, "on", ">word") == "OK"
    wait_for_value("OK", lambda: node.call("AUTH", way, "word"))
    shop.lacks("cluster-down", "unreachable-node")


def test_the_gateway_refuses_a_file_of_the_secret_and_its_advice_works(shop):
    file = shop.folder / "cluster-secret"
    file.write_text("a secret that the gateway does not spread\n")
    refusal = shop.gateway("CONFIG", "SET", "cluster-secret-file", str(file))
    assert "must be the same on all nodes" in refusal
    assert not any("different-secret" in shop.info(node)["cluster_findings"] for node in shop.nodes)
    before = [len(records(node)) for node in shop.nodes]

    paste(refusal, APUS_PASSWORD=shop.password("admin"))

    wait_for_value([count + 1 for count in before], lambda: [len(records(node)) for node in shop.nodes])
    wait_for(lambda: all(shop.info(node)["cluster_secret_pending"] == "0" for node in shop.nodes), 20)


def test_shared_changes_are_logged_with_their_author(shop):
    entry, other = shop.nodes[:2]
    shop.gateway("ACL", "SETUSER", "ann", "on", ">hunter2", "~a:*")
    shop.call(entry, "CLUSTER", "EVERYWHERE", "CONFIG", "SET", "timeout", "10m")
    shop.gateway("CONFIG", "SET", "single-shard-databases", "8-14")
    shop.gateway("ACL", "DELUSER", "ann")

    commands = ["ACL SETUSER ann on >(redacted) ~a:*", "CONFIG SET timeout 10m"]
    commands += ["CONFIG SET single-shard-databases 8-14", "ACL DELUSER ann"]
    wait_for_value([("admin", f"all nodes: {command}") for command in commands], lambda: records(entry)[-4:])
    other.wait_for_log(f"has deleted the user ann for a client of node {shop.id(entry).decode()}")
    assert "hunter2" not in entry.log() + other.log()
    assert "CONFIG REWRITE" not in shop.call(entry, "ACL", "SAVE")


def test_changes_of_one_node_are_logged_as_text_and_without_secrets(start, tmp_path):
    (file := tmp_path / "users.acl").write_text("user kept on\n")
    node, digest = start("apus", "--aclfile", file), hashlib.sha256(b"hunter2").hexdigest()
    node.call("CONFIG", "SET", "masterauth", "hunter2", "dbfilename-typo", "hunter2")
    node.call("CONFIG", "SET", "primaryauth", "hunter2", "proc-title-template", "a\n1:M \x1b[2J")
    node.call("CONFIG", "SET", "primaryauth", "hunter2")
    node.call("ACL", "SETUSER", b"b\xffb", ">hunter2", "<hunter2", f"#{digest}", f"!{digest}")
    node.call("ACL", "SETUSER", "bob", ">hunter2", "no rule")
    node.call("ACL", "SETROLE", "reader", "+get")
    node.call("ACL", "DELROLE", "reader")
    node.call("ACL", "DELUSER", "nobody")
    node.call("ACL", "LOAD")

    commands = [
        r'CONFIG SET primaryauth (redacted) proc-title-template "a\n1:M \x1b[2J"',
        r'ACL SETUSER "b\xffb" >(redacted) <(redacted) #(redacted) !(redacted)',
        "ACL SETROLE reader +get",
        "ACL DELROLE reader",
        r'ACL LOAD of "b\xffb"',
    ]
    assert records(node) == [("default", f"this node: {command}") for command in commands]
    assert "hunter2" not in node.log() and digest not in node.log()


def test_the_tool_does_not_overwrite_an_acl_file_of_several_nodes(start, tmp_path):
    (file := tmp_path / "users.acl").write_text(text := "user kept on\n")
    nodes = [start("apus", "--aclfile", file, cluster=True) for _ in range(2)]
    assert tool.run("call", "--node", nodes[0], "ACL", "SAVE") and file.read_text() != text
    file.write_text(text)
    nodes[0].call("CLUSTER", "MEET", *nodes[1].address)
    wait_for(lambda: nodes[1].call("CLUSTER", "MYID") in nodes[0].call("CLUSTER", "NODES"))

    for name in "call", "send":
        assert "Several nodes share" in tool.run(name, "--node", nodes[0], "ACL", "SAVE", code=1).stderr
    assert file.read_text() == text


def test_an_import_gives_advice_for_users_and_copies_their_bytes(start, shop):
    source, gateway = start("apus", "--repl-diskless-sync-delay", 0), shop.nodes[0].gateway_port
    for name in b"w\xfe", b"w\xff":
        source.call("ACL", "SETUSER", name, "on", ">word", b"~" + name + b":*", "+get")
    words = ["import", f"redis://:old@{source.host}:{source.port}", "--node", gateway, *shop.login]
    source.call("ACL", "SETUSER", "default", ">old")

    paste(tool.run(*words, "--dry-run").stdout, NAME="web", PASSWORD="word")
    output = tool.run(*words, "--users", "--until-idle", "--yes").stdout

    assert all(node.call("AUTH", "web", "word") == "OK" for node in shop.nodes)
    assert b"~w\xfe:*" in shop.gateway("ACL", "GETUSER", b"w\xfe")
    assert b"~w\xff:*" in shop.gateway("ACL", "GETUSER", b"w\xff")
    assert "Users are not copied" not in output and "the user default is off in the cluster" in output
    assert shop.nodes[0].call("AUTH", "old") == "OK"
    paste(output)
    assert shop.nodes[0].call("AUTH", "old") != "OK"


def test_options_of_the_tool_take_units(shop):
    assert "failure" not in str(findings("--node", shop.nodes[0], *shop.login, "--timeout", "1m"))
    shop.run("top", "--interval", "100ms", "--count", 1)
    assert "for 1 seconds" in shop.run("rebalance", "--by", "load", "--seconds", "1s", "--dry-run").stdout
    assert "whole seconds" in shop.run("status", "--timeout", "500ms", code=64).stderr


def test_memory_doctor_finds_nothing_on_a_new_node(shop, start):
    node = start("apus")
    node.call("SETRANGE", "large", 6 << 20, "x")
    for report in node.call("MEMORY", "DOCTOR"), shop.call(shop.nodes[0], "MEMORY", "DOCTOR"):
        assert b"* " not in report
