"""Starts and stops server processes for the tests, connects to them, and joins them into clusters."""

import collections
import itertools
import os
import pathlib
import random
import re
import shlex
import shutil
import signal
import socket
import subprocess
import time

import redis

from wire import Wire, wait_for, wait_for_value

ROOT = pathlib.Path(__file__).resolve().parents[2]
APUS = shlex.split(os.environ.get("APUS_SERVER", str(ROOT / ".build/release/apus") + " server"))
#: Whether the server under test is Apus. The tests can also run with redis-server.
IS_APUS = "apus" in os.path.basename(APUS[0])

REDIS_8 = ROOT / ".cache/redis8/bin/redis-server"

#: The directive that sets the number of workers.
WORKERS_DIRECTIVE = "io-threads"

DEADLINE = 20
SLOTS = 16384


def valkey_server():
    """Returns the path of valkey-server, or None if it is not installed."""
    path = ROOT / ".cache/valkey/bin/valkey-server"
    return str(path) if path.exists() else shutil.which("valkey-server")


def commands_of(kind):
    """Returns the command that starts a server of this kind, or None if it is not installed."""
    match kind:
        case "apus":
            return APUS
        case "arm64":
            return [str(ROOT / ".build/arm64/apus-emulated")]
        case "redis":
            return shutil.which("redis-server") and ["redis-server"]
        case "valkey":
            return valkey_server() and [valkey_server()]
        case "redis8":
            return REDIS_8.exists() and [str(REDIS_8)]
    raise ValueError(kind)


def require(name, found):
    """Returns `found`, the result of looking for a program. Fails if the program is missing."""
    assert found, f"{name} is not installed. Run ./test integration, which installs it"
    return found


def sentinel_program():
    require("redis8", REDIS_8.exists())
    return REDIS_8.with_name("redis-sentinel")


def preloading(source, folder):
    """Compiles C source text, and returns an environment in which a server loads it before its libraries."""
    library = folder / "preloaded.so"
    subprocess.run(["clang", "-shared", "-fPIC", "-xc", "-", "-o", library], input=source.encode(), check=True)
    return {**os.environ, "LD_PRELOAD": str(library)}


#: A port looks free until its server has started, and while that server restarts.
_recent_ports = collections.deque(maxlen=100)


def free_port():
    """Returns a free port whose bus port (10000 higher) is also free.

    The default range is below the ephemeral ports, so no outgoing connection gets the port before the server binds it.
    """
    low, high = port_range()
    recent = list(_recent_ports)[:(high - low) // 2]
    for _ in range(1000):
        port = random.randrange(low, high)
        if port not in recent and _is_free(port) and _is_free(port + 10000):
            _recent_ports.appendleft(port)
            return port
    raise AssertionError(f"no free port from {low} to {high}")


def port_range():
    """Returns the range of ports for this process of pytest-xdist. Each process has its own."""
    low, high = map(int, os.environ.get("APUS_TEST_PORTS", "11000-21000").split("-"))
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0")[2:])
    share = (high - low) // int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", 1))
    return low + worker * share, low + (worker + 1) * share


def _is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
            return True
        except OSError:
            return False


class Node:
    """A server process with its own folder."""

    #: The address of the server.
    host = "127.0.0.1"
    #: A wrapper command, such as `ip netns exec`. It must `exec` the server, so that signals reach the server.
    prefix = []

    def __init__(self, kind, folder, *options, port=None, workers=None, cluster=False):
        self.kind = kind
        self.folder = pathlib.Path(folder)
        self.port = free_port() if port is None else port
        self.is_cluster = cluster
        self.options = ["--port", str(self.port), "--dir", str(self.folder), "--save", ""]
        if workers and kind == "apus" and IS_APUS:
            self.options += [f"--{WORKERS_DIRECTIVE}", str(workers)]
        if cluster:
            self.options += ["--cluster-enabled", "yes", "--cluster-node-timeout", "2000"]
            # By default, a primary delays a full synchronization by 5 seconds to wait for more replicas.
            self.options += ["--repl-diskless-sync-delay", "0"]
        if kind == "apus":
            self.options += os.environ.get("APUS_TEST_OPTIONS", "").split()
        self.options += [str(option) for option in options]
        self.process = None

    def __repr__(self):
        return f"<{self.kind} on {self.port}>"

    # Starting and ending

    def launch(self, **arguments):
        """Starts the process without waiting."""
        self.folder.mkdir(parents=True, exist_ok=True)
        program = require(self.kind, commands_of(self.kind))
        self.process = subprocess.Popen(
            self.prefix + program + self.options, cwd=self.folder, stdin=arguments.pop("stdin", subprocess.DEVNULL),
            stdout=open(self.output, "ab"), stderr=subprocess.STDOUT, **arguments,
        )
        return self

    def start(self, seconds=DEADLINE, **arguments):
        """Starts the process, and waits until its log says that it accepts connections."""
        ready = self._times_ready()
        self.launch(**arguments)
        wait_for(
            lambda: self._times_ready() > ready or self.process.poll() is not None,
            seconds=seconds, what=f"{self}: the line “Ready to accept connections”",
        )
        assert self.process.poll() is None, f"{self} ended at its start:\n{self.log()}"
        return self

    def _times_ready(self):
        return len(re.findall("[Rr]eady to accept connections", self.log()))

    def stop(self, sign=signal.SIGTERM, seconds=DEADLINE):
        """Ends the process, and returns its exit code."""
        if self.process and self.process.poll() is None:
            self.process.send_signal(sign)
        return self.wait(seconds)

    def wait(self, seconds=DEADLINE):
        return self.process.wait(seconds)

    def kill(self):
        if self.process and self.process.poll() is None:
            self.process.kill()
            self.process.wait()

    def pause(self):
        """Sends SIGSTOP, and waits until all threads have stopped, which can take a while on a busy machine."""
        def is_paused():
            threads = pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/stat")
            return {path.read_text().rpartition(")")[2].split()[0] for path in threads} == {"T"}

        self.process.send_signal(signal.SIGSTOP)
        wait_for(is_paused, 5, 0.01, f"{self} has stopped")

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def wait_for_link(self, seconds=30):
        """Waits until this replica has the data of its primary."""
        def is_linked():
            try:
                return self.client().info("replication").get("master_link_status") == "up"
            except redis.ConnectionError:  # In a cluster of one shard, a new primary disconnects the clients.
                return False

        wait_for(is_linked, seconds, what=f"{self} follows its primary")

    def wait_for_rewrite(self):
        """After a full copy, a node refuses to end until its append-only file has a new base, as Redis does."""
        rewriting = ("aof_rewrite_in_progress", "aof_rewrite_scheduled")
        wait_for(lambda: not any(map(self.client().info("persistence").get, rewriting)), 30, what="the rewrite ends")

    def restart(self, sign=signal.SIGTERM, **arguments):
        self.stop(sign)
        return self.start(**arguments)

    def move(self, port=None):
        """Gives a stopped server another port."""
        port = port or free_port()
        self.options[self.options.index(str(self.port))] = str(port)
        self.port = port

    # Logs

    @property
    def output(self):
        return self.folder / "output.log"

    def log(self):
        return self.output.read_text(errors="replace") if self.output.exists() else ""

    def wait_for_log(self, text, seconds=DEADLINE):
        return wait_for(lambda: text in self.log(), seconds, what=f"{self}: “{text}” in the log")

    def crash(self):
        """Returns the reason and the place of a crash from the log, or an empty text."""
        log = self.log()
        reason = re.search(r"\*\*\* (?!Signal)(.+?) \*\*\*|Fatal error: .*|ASSERTION FAILED.*", log)
        place = re.search(r" at \S*?([^/\s]+\.swift:\d+)", log[reason.start():]) if reason else None
        return " at ".join(found[found.lastindex or 0] for found in (reason, place) if found)

    # Connections

    @property
    def address(self):
        return (self.host, self.port)

    def wire(self, **arguments):
        """Opens a connection for raw bytes."""
        return Wire(self.address, **arguments)

    def client(self, **arguments):
        """Returns a client of redis-py that decodes replies as text."""
        return redis.Redis(host=self.host, port=self.port, decode_responses=True, retry=None, socket_timeout=30, **arguments)

    def call(self, *arguments):
        """Sends one command over a new connection."""
        with self.wire(timeout=30) as wire:
            return wire.call(*arguments)

    def save(self):
        """Writes the RDB file. SAVE is refused while the archive or a replica gets a snapshot."""
        wait_for_value("OK", lambda: self.call("SAVE"), 30)

    def cli(self, *arguments, check=True, input=""):
        """Runs redis-cli with `input` as its standard input, and returns its standard output."""
        require("redis-tools", shutil.which("redis-cli"))
        done = subprocess.run(
            ["redis-cli", "-p", str(self.port), *map(str, arguments)], capture_output=True, text=True, timeout=120, input=input
        )
        assert not check or done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def peak_megabytes(self):
        """Returns the peak resident set size of the process."""
        text = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(r"VmHWM:\s+(\d+) kB", text)[1]) >> 10

    def descriptor_count(self):
        """Returns the number of open file descriptors of the process."""
        return len(os.listdir(f"/proc/{self.process.pid}/fd"))

    def cpu_seconds(self):
        """Returns the user and system time of all threads so far."""
        # This is the clock that clock_getcpuclockid(3) returns on Linux. /proc counts only hundredths of a second.
        return time.clock_gettime(~self.process.pid << 3 | 2)


class ClusterNode(Node):
    """A node of a cluster."""

    def __init__(self, *arguments, **keywords):
        super().__init__(*arguments, cluster=True, **keywords)

    @property
    def id(self):
        return self.call("CLUSTER", "MYID").decode()

    def info(self):
        """Returns CLUSTER INFO as a dictionary."""
        lines = self.call("CLUSTER", "INFO").decode().split("\r\n")
        return dict(line.split(":", 1) for line in lines if line)

    def nodes(self):
        """Returns CLUSTER NODES as lists of fields, by node id."""
        lines = self.call("CLUSTER", "NODES").decode().splitlines()
        return {line.split()[0]: line.split() for line in lines}

    def flags(self, identifier):
        return self.nodes()[identifier][2].split(",")

    def meet(self, other):
        reply = self.call("CLUSTER", "MEET", other.host, other.port)
        assert reply == "OK", reply

    def add_slots(self, first, last):
        reply = self.call("CLUSTER", "ADDSLOTSRANGE", first, last)
        assert reply == "OK", reply


def join(nodes):
    """Creates a cluster of new nodes with equal shares of the slots."""
    for node in nodes[1:]:
        nodes[0].meet(node)
    give_out_slots(nodes)
    wait_for_cluster(nodes)
    wait_for(lambda: have_settled_epochs(nodes), 30, 0.1, "all agree on the epochs")


def have_settled_epochs(nodes):
    """Whether no two nodes have the same epoch, and all know this. Until then, a new claim of a slot can be lost."""
    views = {tuple(sorted((line[0], line[6]) for line in node.nodes().values())) for node in nodes}
    return len(views) == 1 and len({epoch for _, epoch in views.pop()}) == len(nodes)


def give_out_slots(nodes):
    """Gives each node an equal share of the slots."""
    bounds = [SLOTS * i // len(nodes) for i in range(len(nodes) + 1)]
    for node, (first, after) in zip(nodes, itertools.pairwise(bounds)):
        node.add_slots(first, after - 1)


def wait_for_cluster(nodes, slots=True, seconds=30):
    """Waits until all nodes are connected, without handshakes, and, with `slots`, agree on the owners of all slots."""

    def knows_all(node):
        lines = node.nodes().values()
        linked = all(line[7] == "connected" for line in lines)
        settled = not any(flag in line[2] for line in lines for flag in ("handshake", "fail", "noaddr"))
        return len(lines) == len(nodes) and linked and settled

    wait_for(lambda: all(map(knows_all, nodes)), seconds, 0.1, "all nodes know one another")
    if slots:
        wait_for(lambda: all(n.info()["cluster_state"] == "ok" for n in nodes), seconds, 0.1, "the state of all is ok")
        wait_for(lambda: len({slot_owners(n) for n in nodes}) == 1, seconds, 0.1, "all agree on the slots")


def slot_owners(node):
    """Returns the slots with the ports of their owners, according to this node."""
    slots = node.call("CLUSTER", "SLOTS")
    return tuple(sorted((first, last, primary[1]) for first, last, primary, *_ in slots))


def owner_of(node, slot):
    """Returns the port of the slot's owner according to this node, or None."""
    return next((port for first, last, port in slot_owners(node) if first <= slot <= last), None)
