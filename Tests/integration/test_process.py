"""The server as a process: its command line, log, signals, sockets and limits."""

import contextlib
import os
import pathlib
import pty
import re
import signal
import socket
import stat
import subprocess

import pytest

from nodes import IS_APUS, commands_of, free_port, preloading
from wire import Closed, Error, Wire, command, wait_for

#: `pid:role day month year time level text`
LOG_LINE = re.compile(r"^\d+:[CMSX] \d\d \w{3} \d{4} \d\d:\d\d:\d\d\.\d{3} [.\-*#] \S.*$")


def run(kind, *arguments, folder, stdin=b"", seconds=10):
    """Runs a server that should end by itself. Returns its exit code, standard output and standard error."""
    done = subprocess.run(
        commands_of(kind) + list(map(str, arguments)), cwd=folder, input=stdin, capture_output=True, timeout=seconds
    )
    return done.returncode, done.stdout.decode(), done.stderr.decode()


class TestCommandLine:
    MISTAKES = {
        "unknown directive": ["--nosuch", "1"],
        "unknown directive alone": ["--nosuch"],
        "no value": ["--port"],
        "two values": ["--port", "6379", "6380"],
        "value with dashes": ["--port", "--bla"],
        "enumeration": ["--loglevel", "--bla"],
        "several words": ["--shutdown-on-sigint", "now bad"],
        "primary's port": ["--replicaof", "127.0.0.1", "abc"],
        "user twice": ["--user", "foo", "--user", "foo"],
        "name and value in one": ["--timeout 5 --loglevel verbose"],
        "out of range": ["--maxclients", "0"],
        "memory": ["--maxmemory", "1x"],
        "boolean": ["--appendonly", "maybe"],
        "folder": ["--dir", "/nonexistent/folder"],
        "replica in a cluster": ["--replicaof", "a", "1", "--cluster-enabled", "yes"],
        "second of two": ["--timeout", "5", "--hz", "x"],
    }

    @pytest.mark.parametrize("arguments", MISTAKES.values(), ids=MISTAKES.keys())
    def test_errors_end_the_process_with_the_texts_of_redis(self, tmp_path, arguments):
        ours, theirs = (run(kind, *arguments, folder=tmp_path) for kind in ("apus", "redis"))

        assert ours[0] == theirs[0] == 1
        assert "*** FATAL CONFIG FILE ERROR (" in ours[2]
        # The error of Apus also lists the shutdown options and log levels of Valkey 9.
        expected = theirs[2].replace("now, force", "now, force, safe, failover").replace("notice, warning", "notice, warning, nothing")
        assert after_title(ours[2]) == after_title(expected)

    FILES = {
        "value": "timeout 5\n\n# comment\nport a\n",
        "quotes": 'timeout 5\nrequirepass "a\n',
        "included": "timeout 5\ninclude inc.conf\n",
        "save": "save 900\n",
        "limits": "client-output-buffer-limit nosuch 1 1 1\n",
        "renamed": "rename-command nosuch x\n",
        "unknown": "nosuch\n",
    }

    @pytest.mark.parametrize("text", FILES.values(), ids=FILES.keys())
    def test_errors_in_files_have_a_line_number(self, tmp_path, text):
        (tmp_path / "a.conf").write_text(text)
        (tmp_path / "inc.conf").write_text("hz 10\nhz x\n")

        ours, theirs = (run(kind, "a.conf", folder=tmp_path) for kind in ("apus", "redis"))
        from_input = run("apus", "-", folder=tmp_path, stdin=text.encode())

        assert ours[0] == theirs[0] == 1
        assert after_title(ours[2]) == after_title(theirs[2]) == after_title(from_input[2])

    def test_a_missing_file_is_named_in_the_error(self, tmp_path):
        code, output, errors = run("apus", "nosuch.conf", folder=tmp_path)

        assert code == 1
        assert "can't open config file" in output + errors
        assert "nosuch.conf': No such file or directory" in output + errors

    def test_file_standard_input_and_options_are_read_in_this_order(self, start, tmp_path):
        (tmp_path / "a.conf").write_text("timeout 1\nhz 20\nmaxclients 50\nmasteruser 'a b'\n")
        (tmp_path / "input").write_text("timeout 2\nhz 30\n")
        node = start("apus", "--timeout", "3", "-", start=False)
        node.options = [str(tmp_path / "a.conf")] + node.options

        node.start(stdin=open(tmp_path / "input"))

        settings = node.client().config_get("timeout", "hz", "maxclients", "masteruser")
        assert settings == {"timeout": "3", "hz": "30", "maxclients": "50", "masteruser": "a b"}

    OPTIONS = {
        "pairs": (["--timeout", "7"], "timeout", "7"),
        "one argument": (["--timeout 7"], "timeout", "7"),
        "quotes in one argument": (["--maxmemory '700mb'"], "maxmemory", "734003200"),
        "save twice": (["--save", "900", "1", "--save", "300", "10"], "save", "900 1 300 10"),
        "save alone": (["--save"], "save", ""),
        "save before another": (["--save", "--timeout", "7"], "timeout", "7"),
        "dashes in a value": (["--masteruser", "--abc"], "masteruser", "--abc"),
        "quotes in a value": (["--masteruser", "a\"b'"], "masteruser", "a\"b'"),
        "several words": (["--shutdown-on-sigint", "save now"], "shutdown-on-sigint", "save now"),
        "old names": (["--slave-priority", "50"], "replica-priority", "50"),
        "case": (["--LOGLEVEL", "Verbose"], "loglevel", "verbose"),
    }

    @pytest.mark.parametrize("arguments, name, value", OPTIONS.values(), ids=OPTIONS.keys())
    def test_options_are_read_as_in_redis(self, start, arguments, name, value):
        ours, theirs = start("apus", *arguments), start("redis", *arguments)

        assert ours.client().config_get(name) == theirs.client().config_get(name) == {name: value}

    def test_version_and_help_are_printed(self, tmp_path):
        for option, word in (("--version", "v="), ("-v", "v="), ("--help", "Usage"), ("-h", "Usage")):
            code, output, errors = run("apus", option, folder=tmp_path)

            assert code == (0 if option in ("--version", "-v") or IS_APUS else 1)
            assert word in output + errors

    @pytest.mark.apus_only
    def test_the_configuration_of_redis_is_accepted_with_warnings(self, start, tmp_path):
        stock = pathlib.Path("/etc/redis/redis.conf")
        if not os.access(stock, os.R_OK):
            pytest.skip("there is no stock redis.conf here")
        text = re.sub(r"(?m)^(daemonize|pidfile|logfile|dir|supervised|unixsocket)\b.*$", "", stock.read_text())
        (tmp_path / "redis.conf").write_text(text)
        node = start("apus", start=False)
        node.options = [str(tmp_path / "redis.conf")] + node.options

        node.start()

        named = re.findall("'(.*)' has no effect: ", node.log())
        assert named.count("rdb-save-incremental-fsync") == 1 and "timeout" not in named


def after_title(errors):
    """Returns the text of a fatal message after its title, which contains the server's name.

    Apus adds hints and the name of the file, and does not take options for lines of a file.
    """
    errors = re.sub(r"(?m)(at line \d+) of .*$", r"\1", errors)
    errors = re.sub(r"configuration, at option (\d+) .*", lambda m: f"configuration file, at line {int(m[1]) + 1}", errors)
    lines = [line for line in errors.strip().splitlines() if not line.startswith("Hint: ")]
    title = next(i for i, line in enumerate(lines) if "FATAL CONFIG FILE ERROR" in line)
    return lines[title + 1 :]


def read_until_hang_up(terminal):
    """Returns the next bytes that a process has written to its terminal, or b"" after the terminal has hung up."""
    try:
        return os.read(terminal, 65536)
    except OSError:
        return b""


class TestLog:
    def test_lines_have_the_format_and_the_texts_that_tools_expect(self, start, workers):
        node = start("apus", "--loglevel", "notice", "--always-show-logo", "yes", workers=workers)
        node.stop()

        lines = node.log().splitlines()
        assert f" PID: {node.process.pid}" in node.log() or f"pid={node.process.pid}" in node.log()
        for text in ("Ready to accept connections", "bye bye"):
            line = next(line for line in lines if text in line)
            assert LOG_LINE.match(line), line
            assert line.startswith(f"{node.process.pid}:M ")

    def logo_of(self, node):
        """Returns the fields of the startup logo, and of the line that can replace the logo, by name."""
        return {
            name: re.findall(pattern, node.log())
            for name, pattern in {
                "mode": r"Running in (\w+) mode", "port": r"Port: (\d+)", "process": r"(?m)PID: (\d+)$", "bits": r"(\d+) bit\b",
                "line instead": r"Running mode=(\w+), port=(\d+)",
            }.items()
        }

    @pytest.mark.parametrize("is_cluster", [False, True], ids=["standalone", "cluster"])
    def test_a_logo_is_shown_if_configured(self, start, workers, is_cluster):
        node = start("apus", "--always-show-logo", "yes", workers=workers, cluster=is_cluster)

        logo = self.logo_of(node)

        assert (logo["mode"], logo["port"], logo["line instead"]) == (["cluster" if is_cluster else "standalone"], [str(node.port)], [])
        assert logo["process"] == [str(node.process.pid)] and "64" in logo["bits"]

    def test_a_single_line_replaces_the_logo(self, start, workers):
        node = start("apus", "--always-show-logo", "no", workers=workers)

        logo = self.logo_of(node)

        assert logo["line instead"] == [("standalone", str(node.port))]
        assert logo["mode"] == logo["port"] == []

    @pytest.mark.parametrize("options, is_shown", [((), True), (("--logfile", "log.txt"), False), (("--loglevel", "warning"), False)])
    def test_a_terminal_gets_the_logo(self, start, options, is_shown):
        node = start("apus", *options, start=False)
        terminal, other_end = pty.openpty()
        process = subprocess.Popen(commands_of("apus") + node.options, cwd=node.folder, stdin=subprocess.DEVNULL, stdout=other_end)
        try:
            wait_for(lambda: reachable(node), what="the server answers")
        finally:
            process.terminate()
            process.wait()
        os.close(other_end)
        shown = b"".join(iter(lambda: read_until_hang_up(terminal), b""))
        os.close(terminal)

        assert (b"Running in standalone mode" in shown) is is_shown
        assert b"Running mode=" not in shown

    def test_the_log_can_be_written_to_a_file(self, start):
        node = start("apus", "--logfile", "log.txt", start=False)
        node.launch()
        log = node.folder / "log.txt"

        wait_for(lambda: log.exists() and "Ready to accept connections" in log.read_text(), what="the log is written")

    def test_the_log_omits_lines_below_its_level(self, start):
        quiet = start("apus", "--loglevel", "warning", start=False)
        quiet.launch()
        wait_for(lambda: reachable(quiet), what="the server answers")
        assert "Ready to accept" not in quiet.log()

        quiet.client().config_set("loglevel", "notice")
        quiet.stop()
        assert "bye bye" in quiet.log()


class TestEnd:
    @pytest.mark.parametrize("sign", [signal.SIGTERM, signal.SIGINT])
    def test_a_signal_ends_the_process_cleanly(self, start, workers, sign):
        node = start("apus", workers=workers)
        with node.wire() as wire:
            assert wire.call("PING") == "PONG"

            assert node.stop(sign, seconds=5) == 0
            assert wire.is_closed()
        assert f"Received {sign.name} scheduling shutdown..." in node.log()
        assert "ready to exit, bye bye" in node.log()

    def test_shutdown_ends_the_process_without_a_reply(self, start, workers):
        node = start("apus", workers=workers)
        with node.wire() as wire:
            wire.send(command("SHUTDOWN", "NOSAVE"))

            assert wire.until_closed() == b""
        assert node.wait(5) == 0

    def test_a_stopped_process_ends_when_it_continues(self, start):
        node = start("apus")
        node.pause()
        node.process.send_signal(signal.SIGTERM)
        node.process.send_signal(signal.SIGCONT)

        assert node.wait(5) == 0

    @pytest.mark.apus_only  # In redis-server, the first signal interrupts the sleep.
    def test_a_second_signal_forces_the_end_of_a_busy_server(self, start, workers):
        node = start("apus", "--enable-debug-command", "yes", workers=workers)
        with node.wire() as wire:
            wire.send(command("DEBUG", "SLEEP", "30"))
            assert wire.is_quiet(0.3)
            node.process.send_signal(signal.SIGINT)
            node.wait_for_log("Received SIGINT")

            assert node.stop(signal.SIGINT, seconds=5) == 1

    def test_the_pid_file_exists_as_long_as_the_process(self, start):
        node = start("apus", "--pidfile", "server.pid")
        file = node.folder / "server.pid"

        assert file.read_text() == f"{node.process.pid}\n"
        node.stop()
        assert not file.exists()

    @pytest.mark.parametrize("has_same_port", [True, False])
    def test_a_second_start_leaves_the_pid_file_alone(self, start, has_same_port):
        node = start("apus", "--pidfile", "server.pid", cluster=True)
        file, port = node.folder / "server.pid", node.port if has_same_port else None

        second = start("apus", "--dir", node.folder, "--pidfile", file, cluster=True, port=port, start=False)

        assert second.launch().wait() == 1
        assert file.read_text() == f"{node.process.pid}\n"

    def test_the_pid_file_of_another_server_is_not_removed(self, start, tmp_path):
        first, second = (start("apus", "--pidfile", tmp_path / "server.pid") for _ in range(2))

        first.stop()

        assert (tmp_path / "server.pid").read_text() == f"{second.process.pid}\n"

    def test_the_title_follows_its_template(self, start, workers):
        node = start("apus", "--proc-title-template", "{{x}} {server-mode} {listen-addr} {unixsocket}", "--unixsocket", "s", workers=workers)

        assert title(node) == f"{{x}}}}  *:{node.port} s"  # Only an opening brace is doubled.
        assert node.call("CONFIG", "SET", "proc-title-template", "p{port}") == "OK"
        assert title(node) == f"p{node.port}"
        assert "template format is invalid" in node.call("CONFIG", "SET", "proc-title-template", "{nonsense}")
        assert node.call("CONFIG", "SET", "proc-title-template", "x" * 100_000) == "OK"
        assert node.call("PING") == "PONG"

    @pytest.mark.apus_only  # redis-server also has the directive, but its command line differs.
    def test_the_title_can_be_left_unchanged(self, start):
        node = start("apus", "--set-proc-title", "no")

        assert title(node) == node.process.args[0]


def title(node):
    """Returns the first word of the command line that `ps` shows, which may be the whole title."""
    return pathlib.Path(f"/proc/{node.process.pid}/cmdline").read_bytes().partition(b"\0")[0].decode()


def reachable(node):
    try:
        return node.call("PING") == "PONG"
    except (OSError, Closed):  # A server that is about to end may accept a connection and close it without an answer.
        return False


@pytest.mark.apus_only  # The parent of redis-server ends at once, and always with 0.
class TestDaemon:
    @pytest.fixture
    def node(self, start):
        node = start("apus", "--daemonize", "yes", "--pidfile", "server.pid", "--logfile", "log.txt", start=False)
        yield node
        with contextlib.suppress(OSError, Closed):
            node.call("SHUTDOWN", "NOSAVE")

    def test_the_parent_ends_when_all_ports_listen(self, node, tmp_path):
        http_port = free_port()
        node.options += ["--cluster-enabled", "yes", "--http-port", str(http_port), "--http-bind", node.host]
        slow_listen = """
            #include <sys/syscall.h>
            #include <unistd.h>
            int listen(int file, int backlog) { usleep(100000); return syscall(SYS_listen, file, backlog); }
        """

        assert node.launch(env=preloading(slow_listen, tmp_path)).wait() == 0

        for port in (http_port, node.port + 10000, node.port):
            socket.create_connection((node.host, port)).close()
        pid = int((node.folder / "server.pid").read_text())
        assert node.client().info("server")["process_id"] == pid != node.process.pid
        os.kill(pid, signal.SIGTERM)
        wait_for(lambda: not reachable(node), what="the daemon has ended")

    def test_the_parent_does_not_wait_for_a_long_loading(self, node, start):
        source = start("apus")
        source.call("MSET", *range(2000))
        source.call("SAVE")
        (source.folder / "dump.rdb").rename(node.folder / "dump.rdb")
        node.options += ["--key-load-delay", "100000"]

        assert node.launch().wait() == 0

        assert node.call("GET", 0).startswith("LOADING")

    def test_the_parent_fails_if_the_port_is_taken(self, node):
        with socket.create_server((node.host, node.port)):
            assert node.launch().wait() == 1

        assert f"Failed listening on port {node.port}" in node.log()

    def test_the_parent_fails_if_the_data_is_unreadable(self, node):
        (node.folder / "dump.rdb").write_text("This is not a snapshot.")

        assert node.launch().wait() == 1

        assert "The data cannot be loaded" in node.log()

    def test_the_parent_fails_if_the_daemon_is_killed(self, node, tmp_path):
        deadly_listen = "int raise(int); int listen(int file, int backlog) { return raise(9); }"

        assert node.launch(env=preloading(deadly_listen, tmp_path)).wait() == 1

        assert "The server ended during its start" in node.log()


class TestSockets:
    BINDS = {
        "one": (["127.0.0.1"], ["127.0.0.1"], ["127.0.0.2"]),
        "two": (["127.0.0.1", "127.0.0.2"], ["127.0.0.1", "127.0.0.2"], ["127.0.0.3"]),
        "IPv6": (["127.0.0.1", "::1"], ["127.0.0.1", "::1"], ["127.0.0.2"]),
        "all": (["*"], ["127.0.0.1", "127.0.0.2"], []),
        "optional and missing": (["127.0.0.1", "-203.0.113.7"], ["127.0.0.1"], ["127.0.0.2"]),
        "optional and there": (["-127.0.0.1"], ["127.0.0.1"], ["127.0.0.2"]),
        "default": (["*", "-::*"], ["127.0.0.1", "::1"], []),
    }

    @pytest.mark.parametrize("binds, open_at, closed_at", BINDS.values(), ids=BINDS.keys())
    def test_sockets_are_opened_for_the_addresses_of_bind(self, start, workers, binds, open_at, closed_at):
        if any(":" in bind for bind in binds) and not has_ipv6():
            pytest.skip("this machine has no IPv6")
        node = start("apus", "--bind", *binds, workers=workers)

        for host in open_at:
            assert connects(host, node.port)
        for host in closed_at:
            assert not connects(host, node.port)

    def test_an_address_that_cannot_be_bound_ends_the_process(self, tmp_path):
        code, output, errors = run("apus", "--port", free_port(), "--bind", "203.0.113.7", folder=tmp_path)

        assert code == 1
        assert "Could not create server TCP listening socket 203.0.113.7" in output
        assert "Failed listening on port" in output

    def test_a_port_in_use_ends_the_process(self, start, tmp_path):
        first = start("apus", "--bind", "127.0.0.1")

        code, output, errors = run("apus", "--port", first.port, "--bind", "127.0.0.1", folder=tmp_path)

        assert code == 1
        assert f"Failed listening on port {first.port}" in output
        assert first.call("PING") == "PONG"

    def test_a_bus_port_in_use_ends_the_process(self, start, tmp_path):
        first = start("apus", "--bind", "127.0.0.1")
        options = ["--port", free_port(), "--bind", "127.0.0.1", "--cluster-enabled", "yes", "--cluster-port", first.port]

        code, output, errors = run("apus", *options, folder=tmp_path)

        assert code == 1
        assert f"Failed listening on port {first.port}" in output

    def test_a_unix_socket_has_the_configured_mode(self, start, workers):
        node = start("apus", "--unixsocket", "s.sock", "--unixsocketperm", "700", workers=workers)
        path = node.folder / "s.sock"

        with Wire(str(path)) as wire:
            assert wire.call("SET", "k", "v") == "OK"
            assert f"{path.name}:0".encode() in wire.call("CLIENT", "INFO")
        assert stat.S_IMODE(path.stat().st_mode) == 0o700
        node.stop()
        assert not path.exists()

    def test_a_unix_socket_works_without_a_port(self, start, workers):
        node = start("apus", "--unixsocket", "s.sock", port=0, workers=workers)

        with Wire(str(node.folder / "s.sock")) as wire:
            assert wire.call("PING") == "PONG"

    def test_config_set_port_changes_the_listening_port(self, start, workers):
        node = start("apus", workers=workers)
        old, new = node.port, free_port()
        with node.wire() as wire:
            assert wire.call("CONFIG", "SET", "port", new) == "OK"
            assert wire.call("PING") == "PONG"

        assert connects("127.0.0.1", new)
        assert not connects("127.0.0.1", old)

    def test_a_failed_config_set_keeps_the_listening_sockets(self, start, workers):
        node, other = start("apus", workers=workers), start("redis")
        refusal = "ERR CONFIG SET failed (possibly related to argument '{}') - {}"

        taken = node.call("CONFIG", "SET", "timeout", "9", "port", other.port)
        foreign = node.call("CONFIG", "SET", "timeout", "9", "bind", "203.0.113.7")

        assert taken == Error(refusal.format("port", "Unable to listen on this port. Check server logs."))
        assert foreign == Error(refusal.format("bind", "Failed to bind to specified addresses."))
        assert node.client().config_get("timeout", "bind") == {"timeout": "0", "bind": "* -::*"}
        assert connects("127.0.0.1", node.port)


def connects(host, port):
    try:
        with Wire((host, port), timeout=2) as wire:
            return wire.call("PING") == "PONG"
    except OSError:
        return False


def has_ipv6():
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::1", 0))
            return True
    except OSError:
        return False


def outside_address():
    """Returns an address of this machine other than loopback, or None."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(("203.0.113.7", 9))  # This sends no packet.
            address = probe.getsockname()[0]
        except OSError:
            return None
    return None if address.startswith("127.") else address


class TestLimits:
    def test_too_many_clients_get_an_error_and_are_closed(self, start, workers):
        node = start("apus", "--maxclients", "5", workers=workers)
        wires = [node.wire() for _ in range(5)]
        assert all(wire.call("PING") == "PONG" for wire in wires)

        with node.wire() as wire:
            assert wire.until_closed() == b"-ERR max number of clients reached\r\n"

        wires.pop().close()
        wait_for(lambda: reachable(node), what="there is room again")

    def test_clients_of_other_machines_are_refused_in_protected_mode(self, start, workers):
        address = outside_address()
        if not address:
            pytest.skip("this machine has only its loopback")
        ours, theirs = start("apus", "--protected-mode", "yes", workers=workers), start("redis", "--protected-mode", "yes")

        with Wire((address, ours.port)) as our_wire, Wire((address, theirs.port)) as their_wire:
            our_words, their_words = our_wire.until_closed(), their_wire.until_closed()

        assert our_words.startswith(b"-DENIED")
        assert their_words.startswith(b"-DENIED")
        assert b"requirepass" in our_words and b"protected-mode no" in our_words  # Apus explains the remedies in its own words.
        ours.client().config_set("requirepass", "secret")
        with Wire((address, ours.port)) as wire:
            assert wire.call("AUTH", "secret") == "OK"

    def test_idle_clients_are_closed_after_the_timeout(self, start, workers):
        node = start("apus", "--timeout", "1", workers=workers)
        with node.wire() as idle, node.wire() as busy:
            for _ in range(30):
                assert busy.call("PING") == "PONG"
                if idle.is_closed(within=0.1):
                    break
            else:
                pytest.fail("the idle client was not let go")

    def test_clients_may_be_idle_without_limit_by_default(self, start, workers):
        node = start("apus", workers=workers)
        with node.wire() as idle:
            assert idle.is_quiet(2.5)
            assert idle.call("PING") == "PONG"

    def test_maxclients_cannot_exceed_the_limit_of_open_files(self, start):
        def refusal(node):
            # Redis seeks the limit downwards in steps of 16, with a system call for each.
            return node.call("CONFIG", "SET", "maxclients", "2000000")

        ours, theirs = refusal(start("apus")), refusal(start("redis"))

        pattern = (
            r"ERR CONFIG SET failed \(possibly related to argument 'maxclients'\) - "
            r"The operating system is not able to handle the specified number of clients, try with \d+"
        )
        assert re.fullmatch(pattern, ours) and re.fullmatch(pattern, theirs)


class TestConfiguration:
    SETTINGS = [
        ("timeout", "5"), ("TIMEOUT", "6"), ("maxmemory", "1gb"), ("loglevel", "DEBUG"), ("nosuch", "1"), ("daemonize", "yes"),
        ("dir", "/tmp"), ("save", "900"), ("save", "900 1"), ("hz", "1000"), ("slave-priority", "x"), ("maxmemory-clients", "5%"),
        ("client-output-buffer-limit", "normal 1 2 3"), ("notify-keyspace-events", "KEA"), ("appendfsync", "never"),
        ("timeout", "-1"), ("latency-tracking-info-percentiles", "50 101"), ("proto-max-bulk-len", "1"),
    ]

    @pytest.mark.parametrize("name, value", SETTINGS)
    def test_a_directive_is_set_and_returned_as_in_redis(self, start, name, value):
        ours, theirs = start("apus"), start("redis")

        assert ours.call("CONFIG", "SET", name, value) == theirs.call("CONFIG", "SET", name, value)
        if name != "dir":
            assert ours.call("CONFIG", "GET", name) == theirs.call("CONFIG", "GET", name)

    def test_the_configuration_is_rewritten_and_loaded_after_a_restart(self, start, tmp_path, workers):
        file = tmp_path / "server.conf"
        file.write_text("# mine\ntimeout 5\n\nloglevel notice\n")
        node = start("apus", start=False, workers=workers)
        node.options = [str(file)] + node.options
        node.start()

        node.client().config_set("timeout", "9")
        node.client().config_set("maxmemory", "100mb")
        assert node.call("CONFIG", "REWRITE") == "OK"

        text = file.read_text()
        assert text.startswith("# mine\ntimeout 9\n\nloglevel notice\n")
        assert "\n# Generated by CONFIG REWRITE\n" in text
        assert "\nmaxmemory 100mb\n" in text
        node.restart()
        assert node.client().config_get("timeout", "maxmemory") == {"timeout": "9", "maxmemory": "104857600"}

    def test_config_rewrite_fails_without_a_file(self, start):
        assert start("apus").call("CONFIG", "REWRITE") == Error("ERR The server is running without a config file")
