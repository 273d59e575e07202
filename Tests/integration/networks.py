"""Runs each server in its own network namespace, so that a test can disconnect it. A bridge joins the namespaces.

The test and the bridge are in a further namespace, so the interfaces of the machine never change. Chromium cancels all
its requests when they do, which would fail the tests of the console.
"""

import ctypes
import os
import subprocess

import pytest

CLONE_NEWNET = 0x40000000


def call_libc(name, *arguments):
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments) != 0:
        raise OSError(f"{name}: {os.strerror(ctypes.get_errno())}")


def ip(*words):
    done = subprocess.run(["ip", *map(str, words)], capture_output=True, text=True)
    if done.returncode:
        raise OSError(f"ip {' '.join(map(str, words))}: {done.stderr.strip()}")


class Network:
    """Hosts with one address each. They can reach one another, and the test can reach them, until they are
    disconnected.

    Within `with`, the present thread and the threads and processes that it starts reach nothing else.
    """

    count = 0
    # This range is reserved for tests of network devices (RFC 2544).
    prefix = "198.18.0"

    def __init__(self):
        Network.count += 1
        self.name = f"ap{os.getpid() % 100000}{Network.count}"
        self.hosts = []
        self._former_namespace = None

    def __enter__(self):
        try:
            self._enter_namespace()
            ip("link", "set", "lo", "up")
            ip("link", "add", self.name, "type", "bridge")
            ip("address", "add", f"{self.prefix}.254/24", "dev", self.name)
            ip("link", "set", self.name, "up")
        except OSError as error:
            self.__exit__()
            pytest.skip(f"no network namespaces here: {error}")
        return self

    def __exit__(self, *_):
        for host in self.hosts:
            host.remove()
        if self._former_namespace:
            with self._former_namespace as namespace:
                call_libc("setns", namespace.fileno(), CLONE_NEWNET)

    def _enter_namespace(self):
        with open("/proc/thread-self/ns/net", "rb") as present:
            call_libc("unshare", CLONE_NEWNET)
            self._former_namespace = open(os.dup(present.fileno()), "rb")

    def add_host(self):
        host = Host(self, len(self.hosts) + 1)
        self.hosts.append(host)
        host.connect()
        return host

    def start_node(self, start, kind, *options, **keywords):
        """Starts a cluster node on a host of its own. `start` is a fixture of conftest.py."""
        host = self.add_host()
        node = start(kind, "--protected-mode", "no", *options, cluster=True, start=False, **keywords)
        node.host, node.prefix, node.network_host = host.address, host.runner, host
        return node.start()


class Host:
    def __init__(self, network, number):
        self.network = network
        self.name = f"{network.name}-{number}"
        self.address = f"{network.prefix}.{number}"
        #: The command that runs a program on this host.
        self.runner = ["ip", "netns", "exec", self.name]

    def connect(self):
        ip("netns", "add", self.name)
        ip("link", "add", self.name, "type", "veth", "peer", "name", "eth0", "netns", self.name)
        ip("link", "set", self.name, "master", self.network.name, "up")
        for words in (
            ["link", "set", "lo", "up"], ["address", "add", f"{self.address}/24", "dev", "eth0"], ["link", "set", "eth0", "up"]
        ):
            ip("-n", self.name, *words)

    def disconnect(self):
        """Drops all packets from now on. Existing connections are not closed."""
        ip("link", "set", self.name, "down")

    def reconnect(self):
        ip("link", "set", self.name, "up")

    def drop_packets_to(self, other):
        ip("-n", self.name, "route", "add", "blackhole", other.address)

    def deliver_packets_to(self, other):
        ip("-n", self.name, "route", "delete", "blackhole", other.address)

    def remove(self):
        subprocess.run(["ip", "netns", "delete", self.name], capture_output=True)
