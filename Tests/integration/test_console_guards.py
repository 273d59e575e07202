"""The console grants no more than the port for clients does. docs/security.md states the rules."""

import base64
import socket
from functools import partial

import pytest

from certificates import Authority
from nodes import join
from web import Session, start_with_web
from wire import wait_for

pytestmark = pytest.mark.apus_only


@pytest.fixture(scope="module")
def cluster(lasting):
    """Two primaries. The key `a` is on the second, and `b` on the first."""
    nodes = [
        start_with_web(lasting, "--http-hosts", "console.example a.example,B.example:8000,c.example.", cluster=True)
        for _ in range(2)
    ]
    join(nodes)
    return nodes


@pytest.fixture
def web(cluster):
    return cluster[0].web


@pytest.fixture
def stranger():
    """A listening socket that is no member. `accept` raises BlockingIOError if nobody has connected."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        yield listener


def denials(node):
    return [(entry["reason"], entry["username"], entry["object"]) for entry in node.client().acl_log()]


@pytest.mark.parametrize(
    ("host", "expected"),
    [("localhost:1", 200), ("[::1]:1", 200), ("Console.Example", 200), ("127.0.0.1.evil.example", 403), ("", 403)],
)
def test_only_known_host_names_are_served(web, host, expected):
    assert web.post("/api/login", {}, Host=host).status == expected
    assert web.get("/icon.svg", Host=host).status == expected


@pytest.mark.parametrize(
    "headers",
    [
        {"Origin": "http://evil.example"},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": "null"},
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
    ],
)
def test_other_sites_can_neither_act_nor_read(web, headers):
    assert Session(web, web.log_in().headers | headers).attempt("run", commands=[["PING"]]).status == 403
    assert web.post("/api/login", {}, **headers).status == 403
    assert web.get("/metrics", **headers).status == 403


@pytest.mark.parametrize(
    ("host", "expected"),
    [("a.example", 200), ("a.example.:1", 200), ("b.example:1", 200), ("c.example", 200), (".", 403), ("example", 403)],
)
def test_names_may_have_commas_ports_and_final_dots(web, host, expected):
    assert web.get("/icon.svg", Host=host).status == expected


def test_a_proxy_that_drops_the_port_of_the_host_is_told_so(web):
    answer = web.post("/api/login", {}, Host="localhost", Origin="http://localhost:8443")
    assert answer.status == 403 and "proxy_set_header Host $http_host" in answer.text


def test_a_form_cannot_post(web):
    assert web.request("POST", "/api/login", "{}", {"Content-Type": "text/plain"}).status == 400


def test_responses_confine_the_browser(web):
    headers = web.post("/api/login", {}, Origin=web.url).headers
    assert {"HttpOnly", "SameSite=Strict"} <= set(headers["Set-Cookie"].split("; "))
    policy = headers["Content-Security-Policy"]
    assert {"default-src 'none'", "script-src 'self'", "frame-ancestors 'none'"} <= set(policy.split("; "))
    assert "unsafe" not in policy and "Access-Control-Allow-Origin" not in headers


def test_a_session_needs_its_cookie_and_its_proof(web):
    session, other = web.log_in(), web.log_in()
    cookie, proof = ({name: value} for name, value in session.headers.items())
    assert [Session(web, part).attempt("session").status for part in (cookie, proof, other.headers | proof)] == [
        401
    ] * 3
    session.call("logout")
    assert (session.attempt("session").status, other.attempt("session").status) == (401, 200)


@pytest.mark.parametrize("rule", ["off", "resetpass"])
def test_a_session_ends_with_its_password(cluster, web, rule):
    cluster[0].call("ACL", "SETUSER", "brief", "on", ">word", "+@all")
    session = web.log_in(user="brief", password="word")
    cluster[0].call("ACL", "SETUSER", "brief", rule)
    assert session.attempt("overview", cursors={}).status == 401


def test_a_user_has_the_rights_that_each_node_gives(cluster, web):
    first, second = cluster
    first.call("ACL", "SETUSER", "reader", "on", ">word", "+get", "~*")
    assert web.post("/api/login", {"user": "reader", "password": "guess"}).status == 401
    session = web.log_in(user="reader", password="word")
    assert session.run("GET", "b") is None
    assert session.attempt("run", commands=[["GET", "a"]]).status == 403
    second.call("ACL", "SETUSER", "reader", "on", ">word", "+get", "~b")
    assert session.run("GET", "a")["error"].startswith("NOPERM")
    assert session.attempt("overview", cursors={}).status == 403
    assert session.attempt("heat", measure="load").status == 403
    assert session.attempt("plan", remove={"node": second.id}).status == 403
    assert {("auth", "reader", "AUTH"), ("command", "reader", "cluster|nodes")} <= set(denials(first))
    assert {("auth", "reader", "AUTH"), ("key", "reader", "a")} <= set(denials(second))


def test_the_certificate_of_the_node_gives_a_visitor_no_rights(start, tmp_path):
    authority = Authority(tmp_path)
    options = ["--http-tls", "no", "--tls-auth-clients-user", "CN", "--user", "server", "on", "+@all"]
    nodes = [start_with_web(partial(authority.start, start), *options, cluster=True) for _ in range(2)]
    join(nodes)
    assert nodes[0].web.log_in().run("ACL", "WHOAMI", node=nodes[1].id) == "default"


def test_the_console_connects_only_to_members(web, stranger):
    session, port = web.log_in(), stranger.getsockname()[1]
    address = f"127.0.0.1:{port}"
    assert session.attempt("run", node=address, commands=[["PING"]]).status == 404
    assert session.attempt("plan", remove={"node": address}).status == 404
    assert session.call("plan", meet={"address": address, "asReplica": False})["steps"]
    assert session.run("EVAL", f"return redis.error_reply('ASK 1 {address}')", "0") == {"error": f"ASK 1 {address}"}
    with pytest.raises(BlockingIOError):
        stranger.accept()


def test_only_the_last_plan_of_a_session_is_applied_and_only_once(web):
    session = web.log_in()
    old, new = (session.call("plan", rebalance={"by": "slots"})["id"] for _ in range(2))
    assert web.log_in().attempt("apply", id=new).status == 409
    assert [session.attempt("apply", id=plan).status for plan in (old, new, new)] == [409, 200, 409]
    wait_for(lambda: not session.call("job")["isRunning"])


@pytest.mark.parametrize(
    "fields",
    [{}, {"commands": []}, {"commands": [[]]}, {"commands": [[1]]}, {"commands": [[{"base64": "?"}]]}],
)
def test_a_malformed_call_is_refused(web, fields):
    assert web.log_in().attempt("run", **fields).status == 400


def test_a_deeply_nested_reply_is_refused(web):
    session, script = web.log_in(), "local t = {} for _ = 1, ARGV[1] do t = {t} end return t"
    assert str(session.run("EVAL", script, "0", "100")) == "[" * 101 + "]" * 101
    assert session.attempt("run", commands=[["EVAL", script, "0", "900"]]).status == 502
    assert web.request("POST", "/api/login", "[" * 500_000, {"Content-Type": "application/json"}).status == 400


def test_a_failed_member_gets_no_password(start):
    first, second, third = nodes = [start_with_web(start, cluster=True) for _ in range(3)]
    join(nodes)
    gone = third.id
    third.kill()
    wait_for(lambda: "fail" in first.flags(gone), 30)
    with socket.create_server(third.address) as heir:
        members = first.web.log_in().call("overview", cursors={})["members"]
        heir.setblocking(False)
        with pytest.raises(BlockingIOError):
            heir.accept()
    assert members[gone]["failure"].endswith("has failed.") and "failure" not in members[second.id]


def test_a_binary_value_costs_little_memory(start):
    node, value = start_with_web(start), b"\xfe" * 8_000_000
    node.call("SET", b"\xff", value)
    session, before = node.web.log_in(), node.peak_megabytes()

    reply = session.run("GET", {"base64": "/w=="})

    assert base64.b64decode(reply["base64"]) == value and node.peak_megabytes() - before < 120
