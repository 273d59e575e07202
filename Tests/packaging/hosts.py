"""Network namespaces with addresses in 10.0.0.0/24. They reach only each other, so any port and address is free."""

import uuid
from pathlib import Path

from products import run


class Network:
    def __init__(self) -> None:
        self._name = f"apus-{uuid.uuid4().hex[:8]}"
        self._namespaces = [self._name]
        run("ip", "netns", "add", self._name)
        run("ip", "-n", self._name, "link", "add", "switch", "up", "type", "bridge")

    def add_host(self) -> "Host":
        """Adds a host. The first has the address 10.0.0.1, the second 10.0.0.2, and so on."""
        number = len(self._namespaces)
        host = Host(f"{self._name}-{number}", f"10.0.0.{number}")
        self._namespaces.append(host.name)
        run("ip", "netns", "add", host.name)
        peer = ["peer", "name", "eth0", "netns", host.name]
        run("ip", "-n", self._name, "link", "add", f"port{number}", "up", "master", "switch", "type", "veth", *peer)
        run("ip", "-n", host.name, "address", "add", f"{host.address}/24", "dev", "eth0")
        for link in ("lo", "eth0"):
            run("ip", "-n", host.name, "link", "set", link, "up")
        return host

    def remove(self) -> None:
        for name in self._namespaces:
            run("ip", "netns", "delete", name, check=False)


class Host:
    def __init__(self, name: str, address: str) -> None:
        self.name = name
        self.address = address
        self.namespace = Path("/run/netns", name)

    def cli(self, *arguments: str) -> str:
        """Runs this machine's redis-cli on the host, and returns its output, also after an error."""
        return run("nsenter", f"--net={self.namespace}", "redis-cli", *arguments, check=False)


def first_process(parent: int) -> int | None:
    """Returns the child of `parent` that is process 1 of a namespace, if there is one."""
    try:
        for child in Path(f"/proc/{parent}/task/{parent}/children").read_text().split():
            if "\t1\nNSpgid" in Path(f"/proc/{child}/status").read_text():
                return int(child)
    except (FileNotFoundError, ProcessLookupError):
        pass
    return None
