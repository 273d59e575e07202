"""The networks, machines and containers in which the files of dist/ run. `./test install` builds these files first."""

import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from containers import Engine, Image
from hosts import Network
from machines import Machine, debian_root
from products import guide_commands


@pytest.fixture(scope="session")
def privileges() -> None:
    if os.geteuid() != 0:
        pytest.skip("this needs root")
    namespaces = ["unshare", "--net", "--pid", "--fork", "--mount-proc"]
    trial = subprocess.run(
        [*namespaces, "sh", "-c", "ip link add type veth && ip link add type bridge"], capture_output=True
    )
    if trial.returncode:
        pytest.skip(f"this needs namespaces: {trial.stderr.decode().strip()}")


@pytest.fixture
def network(privileges: None) -> Iterator[Network]:
    network = Network()
    yield network
    network.remove()


@pytest.fixture(scope="session")
def debian(privileges: None) -> Path:
    if not os.access("/sys/fs/cgroup", os.W_OK) and not os.access("/sys/fs/cgroup/systemd", os.W_OK):
        pytest.skip("systemd needs writable control groups")
    return debian_root()


@pytest.fixture
def boot(debian: Path, network: Network, tmp_path: Path) -> Iterator[Callable[[], Machine]]:
    """Boots a machine without Apus."""
    machines: list[Machine] = []

    def boot() -> Machine:
        machine = Machine(debian, network.add_host(), tmp_path / f"boot-{len(machines)}.log")
        machines.append(machine)
        machine.wait_for_boot()
        return machine

    yield boot
    for machine in machines:
        machine.power_off()


@pytest.fixture
def machine(boot: Callable[[], Machine]) -> Machine:
    """A machine on which Apus was installed and started as the guide says."""
    machine = boot()
    assert machine.shell(guide_commands("The Debian package")[0]).endswith("PONG")
    return machine


@pytest.fixture(scope="session")
def image(privileges: None, tmp_path_factory: pytest.TempPathFactory) -> Image:
    return Image.unpack(tmp_path_factory.mktemp("image"))


@pytest.fixture
def engine(network: Network, tmp_path: Path) -> Iterator[Engine]:
    engine = Engine(tmp_path)
    yield engine
    engine.end()
