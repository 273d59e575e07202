"""The console in a real browser. APUS_SCREENSHOTS=FOLDER stores a picture of each page at the end of its test."""

import itertools
import math
import os
import pathlib
import re
import subprocess

import pytest

from browser import ENTER, ESCAPE, TAB, UP, Browser
from fleets import Fleet
from gateways import Cluster, start_member, transactions
from nodes import ROOT, free_port, join, wait_for_cluster
from web import Web, start_with_web
from wire import Wire, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only

MARKUP = "<img/src=x/onerror=document.title='owned'><i>x</i>"
#: Records the text of each packet that appears on the map.
PACKET_RECORDER = """
    window.packets = [];
    new MutationObserver((changes) => {
        const added = changes.flatMap((change) => [...change.addedNodes]);
        packets.push(...added.filter((node) => node.classList?.contains("packet")).map((node) => node.textContent));
    }).observe(document.body, { childList: true, subtree: true });
"""


@pytest.fixture(scope="module")
def chromium():
    browser = Browser()
    yield browser
    browser.close()


@pytest.fixture
def browser(chromium, request):
    yield chromium
    if folder := os.environ.get("APUS_SCREENSHOTS"):
        chromium.photograph(pathlib.Path(folder) / f"{request.node.name}.png")
    chromium.send("/goog/cdp/execute", cmd="Emulation.clearDeviceMetricsOverride", params={})
    chromium.open("about:blank")
    assert chromium.errors() == []


@pytest.fixture(scope="module")
def pair(lasting):
    """Two primaries. The key `a` is on the second, and `b` on the first."""
    return cluster(lasting, 2)


def cluster(start, primary_count, replica_count=0):
    """Returns the primaries, and then the replicas of the last one."""
    nodes = [start_with_web(start, cluster=True) for _ in range(primary_count + replica_count)]
    primaries, replicas = nodes[:primary_count], nodes[primary_count:]
    join(primaries)
    for replica in replicas:
        primaries[0].meet(replica)
    wait_for_cluster(nodes)
    for replica in replicas:
        assert replica.call("CLUSTER", "REPLICATE", primaries[-1].id) == "OK"
        replica.wait_for_link()
    return nodes


def name(node):
    return f"127.0.0.1:{node.port}"


def open_map(browser, nodes):
    browser.open(nodes[0].web.url)
    wait_for_value(len(nodes), lambda: len(browser.texts(".map a.node.good")), 40)
    browser.evaluate(PACKET_RECORDER)


def apply(browser, step):
    browser.wait_for("dialog .steps li", step)
    browser.click("dialog button", "Apply")
    browser.wait_for("dialog .success")


def slot_count(node):
    ranges = (word.split("-") for word in node.nodes()[node.id][8:])
    return sum(int(bounds[-1]) - int(bounds[0]) + 1 for bounds in ranges)


def test_the_map_shows_a_handshake(start, browser):
    first, second = (start_with_web(start, cluster=True) for _ in range(2))
    open_map(browser, [first])
    second.call("CONFIG", "SET", "cluster-node-timeout", 60000)
    first.call("CONFIG", "SET", "cluster-node-timeout", 60000)
    second.pause()
    first.meet(second)
    browser.wait_for(".map .newcomer", name(second))
    second.resume()

    browser.wait_for(".map a.node.good", name(second))
    for sentence in ("sent MEET to", "sent PING to", f"{name(second)} answered {name(first)} with PONG"):
        browser.wait_for(".timeline li", sentence)
    assert set(browser.evaluate("return packets")) == {"MEET", "PONG", "PING"}
    assert browser.texts(".map .newcomer") == []


def test_the_map_shows_a_failover(start, browser):
    *_, primary, replica = nodes = cluster(start, 3, 1)
    primary.call("SET", "a", 1)
    open_map(browser, nodes)
    browser.wait_for(".map .node.replica", name(replica))
    primary.kill()

    browser.wait_for(".map .node.bad", name(primary))
    browser.wait_for(".map .node.primary.good", name(replica))
    for sentence in ("is suspected", "was declared dead", "asked for votes", f"took over from {name(primary)}"):
        browser.wait_for(".timeline li", sentence)
    wait_for(lambda: "VOTE" in browser.evaluate("return packets"))
    browser.wait_for(".findings li", name(primary))


def test_the_overview_shows_cold_values(start, browser):
    node = start_with_web(start, "--tier-dir", "tier", "--debug-cold-values", "yes", cluster=True)
    join([node])
    assert (node.call("SET", "key", "value"), node.call("GET", "key")) == ("OK", b"value")

    open_map(browser, [node])

    browser.wait_for(".tile", " hot")
    browser.wait_for(".tile", "100.0 % of reads")
    node.call("SET", "number", 7)
    browser.wait_for(".tile", "too small")


def test_the_overview_shows_the_age_of_the_archive(start, browser, pair, tmp_path):
    open_map(browser, pair)
    assert "Archive" not in browser.texts(".tile span")

    disk = tmp_path / "disk"
    disk.touch()  # No archive can begin below a file.
    node = start_with_web(start, "--archive-url", f"file://{disk}/archive", "--archive-interval", "200ms", cluster=True)
    join([node])
    open_map(browser, [node])
    browser.wait_for(".tile.warn", "Archive?")
    disk.unlink()
    browser.wait_for(".tile:not(.warn)", "Archive0 s ago")
    disk.rename(tmp_path / "unmounted")
    browser.wait_for(".tile.warn", " s ago")


def test_the_map_shows_a_migration(start, browser):
    source, target = nodes = cluster(start, 2)
    open_map(browser, nodes)
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 1999, "NODE", target.id)

    browser.wait_for(".map .flow", "2,000 slots")
    browser.wait_for(".timeline li", f"2,000 slots moved from {name(source)} to {name(target)}")
    browser.wait_for(".map .owners path", f"Slots 0\N{EN DASH}1999: {name(target)}")
    wait_for_value([], lambda: browser.texts(".map .flow"), 20)


def test_a_node_is_met_given_slots_and_removed(start, browser):
    nodes, newcomer = cluster(start, 2), start("apus", cluster=True)
    open_map(browser, nodes)
    browser.click("button", "Meet a node")
    browser.type("dialog input", name(newcomer) + ENTER)
    browser.wait_for("dialog .steps")
    assert len(newcomer.nodes()) == 1
    apply(browser, f"Let {name(newcomer)} meet")
    assert len(newcomer.nodes()) == 3

    browser.click("button", "Rebalance")
    browser.click("dialog button", "Show the plan")
    apply(browser, f"to {name(newcomer)}")
    assert slot_count(newcomer) in (5461, 5462)

    browser.click("dialog button", "Close")
    browser.wait_for(f"tr[data-key='{newcomer.id}']", "16383")  # The rows have their new order.
    browser.click(f"[aria-label='Remove {name(newcomer)}']")
    apply(browser, "forget")
    assert [slot_count(node) for node in (*nodes, newcomer)] == [8192, 8192, 0]
    wait_for_value(2, lambda: len(browser.texts(".map .node")))


def test_a_button_keeps_its_node_when_the_rows_change_their_order(start, browser):
    first, second = nodes = cluster(start, 2)
    open_map(browser, nodes)
    browser.wait_for("tbody tr:first-child", name(first))
    browser.evaluate("window.kept = document.querySelector(arguments[0])", f"[aria-label='Remove {name(first)}']")

    first.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 9, "NODE", second.id)
    browser.wait_for("tbody tr:first-child", name(second))

    assert browser.evaluate("return [kept.isConnected, kept.ariaLabel]") == [True, f"Remove {name(first)}"]


def test_a_replica_is_added_and_promoted_only_with_consent(start, browser):
    nodes, replica = cluster(start, 1), start("apus", cluster=True)
    open_map(browser, nodes)
    browser.click("button", "Meet a node")
    browser.click("dialog option", "a replica")
    browser.type("dialog input", name(replica) + ENTER)
    apply(browser, "a replica")
    browser.click("dialog button", "Close")

    browser.click(f"[aria-label='Fail over to {name(replica)}']")
    browser.wait_for("dialog .steps li")
    browser.press(ESCAPE)
    wait_for_value([], lambda: browser.texts("dialog"))
    assert replica.call("ROLE")[0] == b"slave"

    browser.press(ENTER)  # The focus has returned to the button.
    browser.wait_for("dialog .steps li", f"Make {name(replica)} the primary")
    browser.press(TAB, ENTER)
    browser.wait_for("dialog .success")
    assert replica.call("ROLE")[0] == b"master"


def test_the_ring_shows_heat(pair, browser):
    pair[0].call("SETRANGE", "b", 4 << 20, "x")
    open_map(browser, pair)
    browser.click("button", "Memory")
    browser.wait_for(".map .summary", "most in slot 3300")
    pair[0].call("DEL", "b")
    browser.click("button", "Load")
    browser.wait_for(".map .summary", "% CPU")
    assert pair[0].call("CONFIG", "GET", "cluster-slot-stats-enabled")[1] == b"no"


def test_a_user_without_rights_sees_and_changes_nothing(start, browser):
    node = start_with_web(start, "--requirepass", "secret", "--user", "guest", "on", ">word", "+ping", cluster=True)
    browser.open(node.web.url)
    browser.type("[name=user]", "guest")
    browser.type("[name=password]", "guess" + ENTER)
    browser.wait_for(".problem", "password is wrong")
    browser.type("[name=password]", "word" + ENTER)
    browser.wait_for(".problem", "NOPERM")
    assert browser.texts(".map .node") == []

    browser.click("nav a", "Commands")
    browser.type("[name=command]", "FLUSHALL" + ENTER)
    browser.click("dialog button", "only")
    browser.wait_for(".transcript pre", "NOPERM")
    admin = node.client(password="secret")
    assert {("auth", "AUTH"), ("command", "flushall")} <= {(line["reason"], line["object"]) for line in admin.acl_log()}
    admin.acl_deluser("guest")
    browser.wait_for(".login")


def test_markup_is_shown_as_text(start, browser):
    options = ["--slowlog-log-slower-than", 0, "--slowlog-max-len", 10000, "--availability-zone", "<i>x</i>"]
    node = start_with_web(start, *options)

    def shows(selector):
        browser.wait_for(selector, MARKUP)
        assert browser.texts("main img, main i") == [] and browser.evaluate("return document.title") != "owned"

    with node.wire() as wire:
        wire.pipeline([("CLIENT", "SETNAME", MARKUP), ("HSET", MARKUP, MARKUP, MARKUP)])
        browser.open(node.web.url)
        browser.wait_for(".remark", "<i>x</i>")
        shows(".report td code")
        browser.click("button", "Clients")
        browser.wait_for(".report th", "Idle")
        shows(".report td")
    browser.click("nav a", "Keys")
    browser.click(".keys button", MARKUP)
    shows(".value td")
    browser.click("nav a", "Commands")
    browser.type("[name=command]", "RANDOMKEY" + ENTER)
    shows(".transcript pre")


def test_keys_of_all_nodes_and_types_are_shown_page_by_page(pair, browser):
    first, second = pair
    words = [f"item{number:03}" + "." * 64 for number in range(150)]
    doubled = [word for word in words for _ in range(2)]
    first.call("SET", b"shown{b}string\xff", b"\xff" + b"." * 16384 + "é end".encode())
    first.call("RPUSH", "shown{b}list", *words)
    first.call("ZADD", "shown{b}zset", *itertools.chain(*enumerate(words)))
    second.call("SADD", "shown{a}set", *words)
    second.call("HSET", "shown{a}hash", *doubled)
    first.call("ARSET", "shown{b}array", 2**60, *words)
    first.call("JSON.SET", "shown{b}document", "$", '{"<b>name</b>":["<img src=x>"]}')
    with second.wire() as wire:
        wire.pipeline([("VADD", "shown{a}vectors", "VALUES", 1, 1, word.encode() + b"\xff") for word in words])
        wire.pipeline([("XADD", "shown{a}stream", "*", "word", word) for word in words] + [("SET", "a", 1)])
    browser.open(first.web.url + "/#/keys")
    browser.wait_for(".keys button", "shown{a}set")
    browser.type("[name=pattern]", "shown*" + ENTER)
    wait_for_value(9, lambda: len(browser.texts(".keys button")))

    for kind in ("list", "zset", "set", "hash", "stream", "array", "vectors"):
        browser.click(".keys button", "}" + kind)
        rows = []
        for page in itertools.count(1):
            browser.wait_for(".value .remark", f"page {page}")
            rows += browser.texts(".value tbody tr")
            if "Next" in browser.texts(".value button:disabled"):
                break
            browser.click(".value button", "Next")
        assert page > 1 and sorted(row[row.index("item") :][:71] for row in rows) == words
    browser.click(".keys button", "string\\xff")
    browser.wait_for(".value pre", "\\xff...")
    browser.click(".value button", "Next")
    browser.wait_for(".value pre", ".é end")
    browser.click(".keys button", "}document")
    browser.wait_for(".value pre", '"<b>name</b>": [\n    "<img src=x>"')


def test_indexes_and_suggestions_are_shown(start, browser):
    node = start_with_web(start)
    node.call("FT.SUGADD", "hints", MARKUP, 1000)
    with node.wire() as wire:
        wire.pipeline([("FT.SUGADD", "hints", f"item{number:03}", 1) for number in range(100)])
    browser.open(node.web.url + "/#/keys")
    browser.click(".keys button", "hints")
    browser.wait_for(".value td", MARKUP)
    browser.click(".value button", "Next")
    browser.wait_for(".value .remark", "page 2")
    assert browser.texts(".value td:first-child") == ["item099"] and browser.texts(".indexes:not([hidden])") == []

    for key, price in [("a", 1), ("b", 2), ("c", "no number")]:
        node.call("HSET", key, "price", price)
    assert node.call("FT.CREATE", MARKUP, "SCHEMA", "price", "NUMERIC") == "OK"

    wait_for_value([MARKUP, "ready", "2", "1"], lambda: browser.texts(".indexes:not([hidden]) td"), 20)
    assert browser.texts("main img, main i") == []
    node.call("ACL", "SETUSER", "default", "-ft.info")
    browser.wait_for(".indexes[hidden]")


def test_commands_run_on_the_owner_of_their_key(pair, browser):
    browser.open(pair[0].web.url + "/#/commands")
    browser.type("[name=command]", "getr")
    browser.click(".help button", "GETRANGE")
    browser.wait_for(".help .entry", "since 2.4.0")

    browser.type("[name=command]", 'SET {a}quoted "two words\\x00"' + ENTER)
    browser.wait_for(".transcript small", name(pair[1]))
    assert pair[1].call("GET", "{a}quoted") == b"two words\0"
    browser.type("[name=command]", "INCRBY {a}large 4503599627370497" + ENTER)
    browser.press(UP, ENTER, UP, ENTER)
    browser.wait_for(".transcript pre", "(integer) 13510798882111491")
    browser.click("[name=node] option", name(pair[0]))
    browser.type("[name=command]", "GET a" + ENTER)
    browser.wait_for(".transcript pre", "MOVED 15495")
    browser.type("[name=command]", "MULTI" + ENTER)
    browser.wait_for(".transcript .problem", "lasting connection")


def test_the_page_of_another_node_has_its_charts_and_settings(pair, browser):
    other = pair[1]
    other.call("CONFIG", "SET", "masterauth", "hidden", "hotkeys-top-k", 4, "hotkeys-sampling-percentage", 100)
    open_map(browser, pair)
    browser.click(".map a.node", name(other))
    browser.wait_for("h1", name(other))
    browser.click("button", "Settings")
    browser.wait_for(".report tr", f"port{other.port}")
    assert "masterauth••••••••" in browser.texts(".report tr")

    def has_figures():
        other.call("GET", "{a}hot")
        browser.click("button", "Hot keys")
        charts = browser.texts(".chart:has(.line) figcaption span")
        return len(charts) == 6 and "{a}hot" in browser.texts(".report code")

    wait_for(has_figures, 40, 0.2)
    other.call("CONFIG", "SET", "masterauth", "")


def test_the_page_of_a_node_shows_what_its_gateway_forwards(start, browser):
    ports = [free_port(), free_port()]
    options = ("--cluster-secret", "the secret of the console's test", "--gateway-port")
    _, entry = nodes = [start_with_web(start, *options, port, cluster=True) for port in ports]
    join(nodes)
    open_map(browser, nodes)
    browser.click(".map a.node", name(entry))
    browser.wait_for(".chart:has(.line)", "Latency")
    assert len(browser.texts(".chart")) == 7

    with Wire((entry.host, ports[1])) as client:

        def has_figures():
            assert client.call("SET", "b", 1) == "OK"  # The key is on the other node.
            text = "\n".join(browser.texts(".chart figcaption"))
            return re.search(r"Forwarded commands per second\s*[1-9].*of forwarded commands\s*[\d.]+ [µm]s", text, re.S)

        wait_for(has_figures, 40, 0.05)


def test_the_page_of_a_node_shows_its_open_transactions(start, browser):
    webs = [Web(free_port()) for _ in range(3)]
    shards = Cluster([start_member(start, "--http-port", web.port) for web in webs])
    _, participant, entry = shards.nodes
    browser.open(f"{webs[2].url}/#/node/{participant.id}")
    browser.wait_for("h1", name(participant))

    with entry.gateway.wire() as client, shards.undecided(client):
        (expected,) = transactions(participant)
        browser.wait_for(".transactions .badge.warn")
        identifier, state, age, keys, slots, cause = browser.texts(".transactions td")

    assert (identifier, cause) == (expected["id"].decode(), expected["waits-for"].decode())
    assert (state, keys, slots) == ("reserved", "1", "7365") and re.fullmatch(r"[\d.]+ s", age)
    browser.wait_for(".transactions", "No transaction across shards is open")


def test_the_map_of_200_nodes_is_readable(pair, browser):
    source = pathlib.Path(__file__).with_name("large_cluster.js").read_text()
    script = browser.send("/goog/cdp/execute", cmd="Page.addScriptToEvaluateOnNewDocument", params={"source": source})
    browser.open(pair[0].web.url)
    browser.send("/goog/cdp/execute", cmd="Page.removeScriptToEvaluateOnNewDocument", params=script)
    browser.wait_for(".map .label.bad", "10.0.1.44:6379")

    boxes = browser.evaluate(
        "return [...document.querySelectorAll('.map .node')].map((e) => e.getBoundingClientRect())"
    )
    gaps = (math.dist((a["x"], a["y"]), (b["x"], b["y"])) - a["width"] for a, b in itertools.combinations(boxes, 2))
    assert len(boxes) == 200 and min(gaps) > 0 and min(box["width"] for box in boxes) > 6
    (entry,) = browser.texts(".timeline li")
    assert "seen by 199 nodes" in entry
    browser.type("[type=search]", "failed")
    wait_for_value(["10.0.1.44:6379"], lambda: browser.texts(".nodes .member"))


def test_the_map_shows_members_that_run_redis(start, browser):
    nodes = [start_with_web(start, cluster=True), start("redis", cluster=True)]
    join(nodes)
    open_map(browser, nodes)
    browser.click(".map a.node", name(nodes[1]))
    browser.wait_for(".remark", "Redis 7")
    browser.wait_for(".chart:has(.line)", "Latency")


def test_a_flush_asks_first_and_can_reach_all_primaries(start, browser):
    first, second = nodes = cluster(start, 2)
    assert first.call("SET", "b", 1) == second.call("SET", "a", 1) == "OK"
    browser.open(first.web.url + "/#/commands")
    for command in ('"flushdb" async', "SHUTDOWN NOSAVE", "cluster reset hard"):
        browser.type("[name=command]", command + ENTER)
        browser.wait_for("dialog", command)
        browser.press(ENTER)  # Cancel has the focus.
        wait_for_value([], lambda: browser.texts("dialog"))
    assert [node.call("DBSIZE") for node in nodes] == [1, 1]

    browser.type("[name=command]", "FLUSHALL" + ENTER)
    browser.click("dialog button", "all primaries")
    wait_for_value(["OK", "OK"], lambda: browser.texts(".transcript pre"))
    browser.click("[name=node] option", "all primaries")
    browser.type("[name=command]", "DBSIZE" + ENTER)
    wait_for_value(["(integer) 0"] * 2, lambda: browser.texts(".transcript pre")[2:])
    assert set(browser.texts(".transcript small")) == {name(first), name(second)}


def test_the_map_shows_refused_writes_and_the_autopilot(start, browser):
    port = free_port()
    (node,) = Fleet(start, 1, "--cluster-autopilot-replicas", 0, seed_count=1).add(1, "--http-port", port)
    browser.open(f"http://127.0.0.1:{port}")
    browser.wait_for(".autopilot .badge", "on")
    browser.wait_for(".tile.good", "Up")

    node.call("CLUSTER", "AUTOPILOT", "PAUSE")
    node.call("CONFIG", "SET", "min-replicas-to-write", 1)

    browser.wait_for(".autopilot .badge", "paused")
    browser.wait_for(".findings code", f"apus cluster send --node 127.0.0.1:{node.port} CLUSTER AUTOPILOT RESUME")
    browser.wait_for(".tile.bad", "Writes fail")
    browser.wait_for(".findings .bad", "NOREPLICAS")


def test_keys_of_a_silent_shard_are_unknown(start, browser):
    first, second = nodes = cluster(start, 2)
    first.call("CONFIG", "SET", "cluster-node-timeout", 60000)
    first.call("SET", "b", "x" * 3000, "EX", 4 * 3600 + 600)
    open_map(browser, nodes)
    second.kill()

    browser.wait_for(".tile", "1 + ?unknown in 1 silent shard")
    browser.click("nav a", "Keys")
    browser.wait_for(".problem", "The keys of 1 shard are unknown")
    assert re.fullmatch(r"bstring · 3(\.\d)? KiB · expires in 4 h", *browser.texts(".keys li"))


def test_a_dead_console_links_to_another(start, browser):
    first, second = nodes = cluster(start, 2)
    open_map(browser, nodes)
    first.kill()

    browser.wait_for(".tile.bad", "this console's node does not answer")
    browser.click(".elsewhere a", name(second))
    browser.wait_for(".whoami", name(second))


def test_the_timeline_can_hide_handshakes(pair, browser):
    open_map(browser, pair)
    browser.wait_for(".timeline li", "sent MEET")
    browser.click("[name=handshakes]")
    entries = browser.texts(".timeline li")
    assert any("became a member" in entry for entry in entries) and not re.search("MEET|PING|PONG", str(entries))


def test_the_rate_of_a_replica_leaves_out_replication(start, browser):
    primary, replica = nodes = cluster(start, 1, 1)
    open_map(browser, nodes)

    def shown_rate(node):
        return int(browser.texts(f"tr[data-key='{node.id}'] td:nth-child(8)")[0].replace(",", ""))

    def replicates_much():
        with primary.wire() as wire:
            wire.pipeline([("INCR", "a")] * 500)
        return min(replica.client().info()["instantaneous_ops_per_sec"], shown_rate(primary)) > 200

    wait_for(replicates_much, 40)
    assert shown_rate(replica) == 0


@pytest.mark.parametrize("page", ["", "node", "keys", "memory", "activity", "commands"])
def test_a_page_fits_a_phone(pair, browser, page):
    pair[0].call("SET", "{b}" + "long" * 40, 1)
    screen = {"width": 360, "height": 1500, "deviceScaleFactor": 1, "mobile": False}
    browser.send("/goog/cdp/execute", cmd="Emulation.setDeviceMetricsOverride", params=screen)
    browser.open(f"{pair[0].web.url}/#/{page}/{pair[0].id}")
    contents = {"": ".findings li", "node": ".chart", "keys": ".keys small", "commands": ".help *"}
    browser.wait_for(contents.get(page, ".rankings"))

    edges = (
        "[...document.querySelectorAll('.card, header *, .bar *, form *')].map((e) => e.getBoundingClientRect().right)"
    )
    assert max(browser.evaluate(f"return {edges}")) <= 360


def test_the_console_works_behind_nginx_with_the_recipe_of_the_manual(start, browser, tmp_path):
    node, port = start_with_web(start, "--requirepass", "secret"), free_port()
    recipe = re.search(r"```nginx\n(.*?)```", (ROOT / "docs/console.md").read_text(), re.DOTALL)[1]
    ports = {"8443": f"127.0.0.1:{port}", "8000": str(node.web.port)}
    server = re.sub("8443|8000", lambda found: ports[found[0]], recipe)
    folders = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    settings = f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {folders} {server} }}"
    (tmp_path / "nginx.conf").write_text(settings)

    with subprocess.Popen(["/usr/sbin/nginx", "-p", tmp_path, "-c", "nginx.conf", "-e", "stderr"]) as proxy:
        try:
            wait_for((tmp_path / "pid").exists)
            browser.open(f"http://127.0.0.1:{port}/#/commands")
            browser.type("[name=password]", "secret" + ENTER)
            browser.type("[name=command]", "ECHO through" + ENTER)
            browser.wait_for(".transcript pre", "through")
            node.kill()
            browser.wait_for(".problem", "The node of this console does not answer.")
        finally:
            proxy.terminate()
