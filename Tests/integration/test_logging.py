"""Log formats and levels, syslog, hiding of user data, crash reports and the watchdog."""

import json
import os
import re
import resource
import signal
import subprocess

import pytest

from nodes import commands_of, preloading

pytestmark = pytest.mark.apus_only
DEBUG = ("--enable-debug-command", "yes")


def test_lines_have_the_formats_of_valkey(start):
    nodes = [start(kind, *DEBUG, start=False).start(env={**os.environ, "TZ": "XYZ3:30"}) for kind in ("apus", "valkey")]

    def line(node, form, time):
        node.call("CONFIG", "SET", "log-format", form, "log-timestamp-format", time)
        node.call("DEBUG", "LOG", 'a"b\\c' if form == "legacy" else 'a"b\\c\nd\te')
        text = node.log().splitlines()[-1].replace(str(node.process.pid), "1", 1)
        assert time != "iso8601" or "-03:30" in text
        return re.sub(r"\d", "1", str(json.loads(text)) if form == "json" else text)

    for form in ("legacy", "logfmt", "json"):
        for time in ("legacy", "iso8601", "milliseconds"):
            assert line(nodes[0], form, time) == line(nodes[1], form, time)


def test_the_level_nothing_hides_warnings(start):
    node = start("apus", *DEBUG)

    node.call("CONFIG", "SET", "loglevel", "nothing")
    node.call("DEBUG", "LOG", "something")

    assert "something" not in node.log()


def test_lines_go_to_syslog(start, tmp_path):
    """A preloaded library replaces `openlog` and `syslog`, so that the test does not write to the real syslog."""
    source = r"""
        #include <stdio.h>
        void openlog(const char *name, int options, int facility) { dprintf(1, "openlog %s %d\n", name, facility >> 3); }
        void syslog(int severity, const char *format, const char *text) { dprintf(1, "<%d> %s\n", severity, text); }
    """
    node = start("apus", *DEBUG, "--syslog-enabled", "yes", "--syslog-ident", "cache", "--syslog-facility", "local3", start=False)

    node.start(env=preloading(source, tmp_path)).call("DEBUG", "LOG", "%s%n")

    assert {"openlog cache 19", "<5> Server initialized", "<4> DEBUG LOG: %s%n"} <= set(node.log().splitlines())


@pytest.mark.parametrize("hides", ["yes", "no"])
def test_data_of_clients_can_be_hidden(start, hides):
    node = start("apus", "--hide-user-data-from-log", hides, "--client-query-buffer-limit", "1mb")

    with node.wire() as wire:
        wire.call("CLIENT", "SETNAME", "private")
        wire.send(b"*3\r\n$3\r\nSET\r\n$7\r\nprivate\r\n$2000000\r\n".ljust(2**20 + 1, b"x"))
        node.wait_for_log("max query buffer length")

    assert node.log().count("private") == (0 if hides == "yes" else 2)


def test_a_directive_without_effect_is_explained(start):
    node = start("apus", "--rdma-port", "1")

    node.call("CONFIG", "SET", "dynamic-hz", "no")

    assert re.findall(r"'(.*)' has no effect: \w", node.log()) == ["rdma-port", "dynamic-hz"]


def test_a_change_is_only_warned_of_if_it_is_accepted(start):
    node = start("apus")
    doubtful = ["dynamic-hz", "no", "maxmemory", "1", "masterauth", "“secret”"]
    warnings = ["has no effect", "the new maxmemory value", "has curly quotes"]

    assert "Unable to update TLS" in str(node.call("CONFIG", "SET", *doubtful, "tls-replication", "yes"))
    assert [node.log().count(warning) for warning in warnings] == [0, 0, 0]

    node.call("CONFIG", "SET", *doubtful)
    assert [node.log().count(warning) for warning in warnings] == [1, 1, 1]


@pytest.mark.parametrize("sign, reports", [(signal.SIGSEGV, "yes"), (signal.SIGILL, "yes"), (signal.SIGABRT, "no")])
def test_a_crash_is_reported(start, sign, reports):
    node = start("apus")
    resource.prlimit(node.process.pid, resource.RLIMIT_CORE, (0, 0))
    node.call("CONFIG", "SET", "crash-log-enabled", reports)

    assert node.stop(sign) == -sign

    report = rf"(?s)crashed by signal: {sign.value}\nKilled by PID: {os.getpid()}.*STACK TRACE.*\$s11ApusProgram.*REPORT END"
    assert bool(re.search(report, node.log())) == (reports == "yes")


@pytest.mark.parametrize("symbols", ["whole", "absent", "truncated", "empty", "of another build"])
def test_a_stripped_program_takes_names_only_from_its_own_symbols(start, tmp_path, monkeypatch, symbols):
    original, program, file = commands_of("apus")[0], tmp_path / "apus", tmp_path / "apus.debug"
    build_id = re.search(r"Build ID: (\w+)", subprocess.check_output(["readelf", "-n", original], text=True))[1]
    subprocess.run(["strip", "-o", program, original], check=True)
    subprocess.run(["strip", "--strip-debug", "-o", file, original], check=True)
    whole = file.read_bytes()
    file.unlink()
    other = whole.replace(bytes.fromhex(build_id), bytes(len(build_id) // 2))
    if symbols != "absent":
        file.write_bytes({"whole": whole, "truncated": whole[:-5000], "empty": b"", "of another build": other}[symbols])
    monkeypatch.setattr("nodes.APUS", [str(program), "server"])
    node = start("apus")
    resource.prlimit(node.process.pid, resource.RLIMIT_CORE, (0, 0))

    assert node.stop(signal.SIGSEGV) == -signal.SIGSEGV

    assert re.search(rf"(?s)Build id: {build_id}\n.* apus\+0x.*REPORT END", node.log())
    assert ("$s11ApusProgram" in node.log()) == (symbols == "whole")


def test_the_watchdog_shows_where_a_worker_is_stuck(start, workers):
    node = start("apus", *DEBUG, workers=workers)
    node.call("CONFIG", "SET", "watchdog-period", 200)

    with node.wire() as wire:
        wire.send(b"DEBUG SLEEP 100\r\n")
        node.wait_for_log("O5sleep")  # DebugCommands.sleep, as Swift mangles it

    assert "WATCHDOG TIMER EXPIRED" in node.log() and node.process.poll() is None


@pytest.mark.parametrize("hides", ["yes", "no"])
def test_the_arguments_of_a_failed_change_can_be_hidden(start, hides):
    primary = start("apus", *DEBUG, "--repl-diskless-sync-delay", 0)
    replica = start("apus", "--hide-user-data-from-log", hides, "--replicaof", primary.host, primary.port)
    replica.wait_for_link()

    primary.call("DEBUG", "REPLICATE", "nosuch", "private")

    replica.wait_for_log("of the primary has failed: -ERR ")
    assert ("private" in replica.log()) == (hides == "no")


def test_a_script_writes_lines_of_its_level(start):
    node = start("apus", "--loglevel", "notice")

    node.call("EVAL", "redis.log(redis.LOG_VERBOSE, 'too fine') redis.log(redis.LOG_WARNING, 'two', 'words')", 0)

    node.wait_for_log("# two words")
    assert "too fine" not in node.log()
