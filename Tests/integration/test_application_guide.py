"""The examples of docs/applications.md run as they stand, through its load balancer and with TLS."""

import re
import sys

import pytest

from nodes import ROOT
from test_manual import follow, machine  # noqa: F401

pytestmark = pytest.mark.apus_only
INTERPRETERS = {"python": sys.executable, "ruby": "ruby", "js": "NODE_PATH=/usr/share/nodejs node"}
#: One machine has the three addresses of the tutorial, and a node for each of its ports.
CLUSTER = """
for n in 1 2 3; do ip address add 10.0.0.$n/32 dev lo; done
apus init . --seeds 10.0.0.1 10.0.0.2:7001 --replicas 0 --tls --http-bind 0.0.0.0
for n in 0 1 2; do
    mkdir $n
    apus server apus.conf --dir $n --tls-port 700$n --http-port 800$n --gateway-tls-port 900$n --daemonize yes \\
        --pidfile apus.pid --logfile apus.log
done
/usr/sbin/haproxy -D -f example.haproxy
REDISCLI_AUTH=$(cat app-password) redis-cli --user app --tls --cacert ca.crt set visits 0
"""


def test_each_client_counts_a_visit(machine):  # noqa: F811
    examples = dict(re.findall(r"(?ms)^```(\w+)\n(.*?)^```", (ROOT / "docs/applications.md").read_text()))
    for language, source in examples.items():
        (machine.folder / f"example.{language}").write_text(source)
    follow(machine, CLUSTER, "OK")
    variables = "APUS_URL=rediss://app:$(cat app-password)@localhost:6379/0 APUS_CA=ca.crt"

    printed = [machine.run(f"{variables} {program} example.{language}") for language, program in INTERPRETERS.items()]

    assert printed == [(0, "1\n"), (0, "2\n"), (0, "3\n")]
