"""redis-py works in the version that many programs still run, as well as in the newest."""

import os
import subprocess
import sys

import pytest
import redis

from gateways import running_cluster
from nodes import ROOT, free_port

pytestmark = pytest.mark.apus_only
FOLDERS = {"5.2.1": str(ROOT / ".cache/redis-py-5.2"), redis.__version__: ""}


@pytest.fixture(scope="module")
def ports(lasting, tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("cluster"), ports=[free_port() for _ in range(6)]) as cluster:
        yield [lasting().port, cluster.primaries[0].gateway.port]


@pytest.mark.parametrize("protocol", ["2", "3"])
@pytest.mark.parametrize("version", FOLDERS)
def test_each_family_of_commands_works_on_a_server_and_on_the_gateway(ports, version, protocol):
    for port in ports:
        words = [sys.executable, ROOT / "Tests/integration/client_tour.py", str(port), protocol]
        done = subprocess.run(words, env=os.environ | {"PYTHONPATH": FOLDERS[version]}, capture_output=True, text=True)

        assert done.stdout.strip() == version, done.stderr
