"""Runs each server in its own network namespace, so that a test can disconnect it. A bridge joins the namespaces."""

import os
import subprocess

import pytest


def ip(*words):
    done = subprocess.run(["ip", *map(str, words)], capture_output=True, text=True)
    if done.returncode:
        raise OSError(f"ip {' '.join(map(str, words))}: {done.stderr.strip()}")


class Network:
    """Hosts with one address each. They can reach one another, and the test can reach them, until they are
    disconnected.
    """

    count = 0

    def __init__(self):
        Network.count += 1
        self.name = f"ap{os.getpid() % 100000}{Network.count}"
        # This range is reserved for tests of network devices (RFC 2544).
        self.prefix = f"198.{18 + Network.count % 2}.{os.getpid() % 256}"
        self.hosts = []
        try:
            ip("link", "add", self.name, "type", "bridge")
            ip("address", "add", f"{self.prefix}.254/24", "dev", self.name)
            ip("link", "set", self.name, "up")
        except OSError as error:
            self.remove()
            pytest.skip(f"no network namespaces here: {error}")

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

    def remove(self):
        for host in self.hosts:
            host.remove()
        subprocess.run(["ip", "link", "delete", self.name], capture_output=True)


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
