"""Compares Apus with redis-server and valkey-server: CPU, latency, memory, persistence, replication and more.

Most CPU results are medians of rounds that alternate between the servers, to spread the effect of other processes.
Redis and Valkey are called the *peers*. A ratio is the value of Apus divided by that of the better peer.
"""

import argparse
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "integration"))

import charts
from archiving import archiving
from cold_values import cold_values
from autopilot import autopilot
from commands import commands
from comparison import PEERS, SERVERS, Report
from cpu import CPU
from delays import Delays
from documents import documents
from durability import Durability
from encryption import Encryption
from gateway import gateway, gateway_links
from gateway_scripts import gateway_scripts
from long_scripts import long_scripts
from growth import growth
from idle_cluster import secret
from job_rates import job_rates
from maintenance import Maintenance
from manual import manual
from messages import Messages
from moving import moving
from nodes import commands_of
from production_parts import caches, production, single_shard
from rebalancing import Rebalancing
from replication import Replication
from scripts import Scripts
from search import search
from sketches import sketches
from space import Space
from standby import standby
from transactions import transactions
from vectors import vectors
from writes_while_saving import writes_while_saving

#: The parts of the benchmark in their default order, each with the function that runs it.
PARTS = {
    "production": production,
    "single-shard": single_shard,
    "caches": caches,
    "throughput": lambda *setting: CPU(*setting).throughput(cluster=False),
    "cluster": lambda *setting: CPU(*setting).throughput(cluster=True),
    "single": lambda *setting: CPU(*setting).single_client(),
    "workers": lambda *setting: CPU(*setting).workers(),
    "large": lambda *setting: CPU(*setting).large(),
    "floor": lambda *setting: CPU(*setting).floor(),
    "latency": lambda *setting: Delays(*setting).latency(),
    "pauses": lambda *setting: Delays(*setting).pauses(),
    "long": lambda *setting: Delays(*setting).long_commands(),
    "maintenance": lambda *setting: Maintenance(*setting).maintenance(),
    "saving": lambda *setting: Delays(*setting).saving(),
    "bgsave": writes_while_saving,
    "memory": lambda *setting: Space(*setting).memory(),
    "sizes": lambda *setting: Space(*setting).memory_by_size(),
    "collections": lambda *setting: Space(*setting).memory_of_collections(),
    "types": lambda *setting: CPU(*setting).types(),
    "commands": commands,
    "vectors": vectors,
    "documents": documents,
    "search": search,
    "sketches": sketches,
    "moving": moving,
    "eviction": lambda *setting: Space(*setting).eviction(),
    "expiry": lambda *setting: Space(*setting).expiry(),
    "growth": growth,
    "persistence": lambda *setting: Durability(*setting).persistence(),
    "archive": archiving,
    "standby": standby,
    "cold": cold_values,
    "tls": lambda *setting: Encryption(*setting).tls(),
    "secret": secret,
    "replication": lambda *setting: Replication(*setting).replication(),
    "rebalance": lambda *setting: Rebalancing(*setting).rebalance(),
    "autopilot": autopilot,
    "gateway": gateway,
    "gateway-links": gateway_links,
    "transactions": transactions,
    "gateway-scripts": gateway_scripts,
    "long-scripts": long_scripts,
    "jobs": job_rates,
    "pubsub": lambda *setting: Messages(*setting).pubsub(),
    "scripts": lambda *setting: Scripts(*setting).scripts(),
    "info": lambda *setting: CPU(*setting).info(),
    "start": lambda *setting: CPU(*setting).start_up(),
    "instructions": lambda *setting: CPU(*setting).instructions(),
}


def main():
    parser = argparse.ArgumentParser(prog="./bench", description=__doc__.splitlines()[0])
    parser.add_argument(
        "parts", nargs="*", choices=[*PARTS, []], metavar="PART", help=f"of {', '.join(PARTS)}; all of them if none"
    )
    parser.add_argument("--quick", action="store_true", help="fewer loads and rounds: minutes, not an hour")
    parser.add_argument(
        "--charts", type=pathlib.Path, metavar="FOLDER", help="draws the charts of throughput, types and long"
    )
    parser.add_argument(
        "--manual",
        action="store_true",
        help="runs a set of 20 minutes, or only its part production, and writes the manual's tables and charts",
    )
    arguments = parser.parse_args()
    if arguments.manual and (arguments.parts not in ([], ["production"]) or arguments.quick or arguments.charts):
        parser.error("--manual takes no other argument than production")
    servers = [server for server in SERVERS if commands_of(server.kind)]
    if arguments.quick or arguments.manual:
        servers = [server for server in servers if server.workers != 2]
    if not any(server.name in PEERS for server in servers):
        sys.exit("bench: Redis 8.8 and Valkey 9.1 are missing, so there is nothing to compare with. Install micromamba")

    with tempfile.TemporaryDirectory(prefix="apus-bench-") as folder:
        if arguments.manual:
            return manual(pathlib.Path(folder), servers, is_only_production=bool(arguments.parts))
        # The part "production" includes these two.
        for part in arguments.parts or [name for name in PARTS if name not in ("single-shard", "caches")]:
            PARTS[part](pathlib.Path(folder), servers, arguments.quick)
            if arguments.charts:
                charts.draw(Report.tables, arguments.charts)


if __name__ == "__main__":
    main()
