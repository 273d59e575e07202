"""The image, and the containers that the files of deploy/ describe."""

import os
import signal
from pathlib import Path

import pytest

from deployments import read_compose, read_kubernetes
from wire import wait_for


def test_it_runs_without_privileges_and_saves_on_sigterm(image, engine, network):
    host, client = network.add_host(), network.add_host()
    container = engine.start(image, host)
    wait_for(container.is_ready, what="the start")
    assert "process_id:1\n" in client.cli("-h", host.address, "INFO")
    assert "Uid:\t999\t" in Path(f"/proc/{container.pid}/status").read_text()
    assert client.cli("-h", host.address, "SET", "key", "value") == "OK"

    assert container.stop() == 0

    assert (container.volume / "dump.rdb").stat().st_mode & 0o077 == 0
    assert engine.start(image, host, "check", "rdb", "dump.rdb").wait() == 0
    container = engine.start(image, host)
    wait_for(container.is_ready, what="the restart")
    assert container.execute("redis-cli", "GET", "key") == (True, "value")


@pytest.mark.parametrize(
    "arguments, is_protected",
    [
        (["--port", "7000"], False),
        (["--port", "7000", "--protected-mode", "yes"], True),
        (["apus", "server", "--port", "7000"], False),
        (["server", "--port", "7000"], False),
        (["redis-server", "--port", "7000"], False),
        (["sh", "-c", "exec valkey-server --port 7000"], False),
        (["/usr/share/apus/apus.conf", "--port", "7000"], True),
        (["redis-server", "/usr/share/apus/apus.conf", "--port", "7000"], True),
    ],
)
def test_it_takes_the_arguments_of_the_images_of_redis(image, engine, network, arguments, is_protected):
    container = engine.start(image, network.add_host(), *arguments)
    wait_for(container.is_ready, what="the start")

    reply = network.add_host().cli("-h", container.host.address, "-p", "7000", "PING")

    assert reply.startswith("DENIED" if is_protected else "PONG")
    assert container.stop() == 0


@pytest.mark.parametrize(
    "argument, status, text",
    [("--version", 0, "Apus server v="), ("--nonsense", 1, "nonsense"), ("nosuch", 1, "Usage")],
)
def test_it_answers_and_ends(image, engine, network, argument, status, text):
    container = engine.start(image, network.add_host(), argument)

    assert container.wait() == status and text in container.log()


@pytest.mark.parametrize("kind", ["compose", "kubernetes"])
def test_six_nodes_form_a_cluster_and_find_each_other_at_new_addresses(image, engine, network, tmp_path, kind):
    deployment = read_compose(tmp_path) if kind == "compose" else read_kubernetes()
    keys = ["a", "b", "c"]  # Their slots are 15495, 3300 and 7365, so each primary has one.

    def start(task, host):
        return engine.start(image, host, *task.arguments, name=task.names[0], environment=task.environment)

    def bring_up():
        hosts = [network.add_host() for _ in deployment]
        places = list(zip(deployment, hosts, strict=True))
        engine.set_names({name: host.address for task, host in places for name in task.names})
        nodes = [start(task, host) for task, host in places]
        # Nodes that declare each other dead before they find their new addresses need three node timeouts of 15 s.
        wait_for(lambda: count(nodes, "CLUSTER INFO", "cluster_state:ok") == 6, seconds=35, what="a cluster")
        wait_for(lambda: count(nodes, "INFO", "master_link_status:up") == 3, seconds=60, what="three replicas")
        probes = [(node, probe) for node, task in zip(nodes, deployment, strict=True) for probe in task.probes]
        assert len(probes) >= 6
        wait_for(lambda: all(node.execute(*probe)[0] for node, probe in probes), seconds=20, what="all are ready")
        return nodes

    def count(nodes, command, text):
        return sum(text in node.execute("redis-cli", *command.split())[1] for node in nodes)

    def read_through_gateways(nodes):
        places = zip(nodes, deployment, strict=True)
        calls = ((node, ["-h", task.names[0], "-p", str(task.gateway_port), "MGET", *keys]) for node, task in places)
        return [node.execute("redis-cli", *words)[1].split() for node, words in calls]

    nodes = bring_up()
    assert count(nodes, "CLUSTER INFO", "cluster_size:3") == 6
    assert count(nodes, "CLUSTER INFO", "cluster_secret_enabled:1") == 6
    assert [nodes[0].execute("redis-cli", "-c", "SET", key, key)[1] for key in keys] == ["OK"] * 3
    redirections = {node.execute("redis-cli", "GET", "a")[1] for node in nodes} - {"a"}
    assert len(redirections) == 1 and redirections < {f"MOVED 15495 {task.names[-1]}:6379" for task in deployment}
    assert "NOAUTH" in nodes[0].host.cli("PING")
    assert read_through_gateways(nodes) == [keys] * 6
    assert "NOAUTH" in nodes[0].host.cli("-p", str(deployment[0].gateway_port), "GET", "a")

    for node in nodes:
        os.kill(node.pid, signal.SIGTERM)
    assert [node.wait() for node in nodes] == [0] * 6
    nodes = bring_up()

    wait_for(lambda: [nodes[5].execute("redis-cli", "-c", "GET", key)[1] for key in keys] == keys, what="all keys")
    assert read_through_gateways(nodes) == [keys] * 6
