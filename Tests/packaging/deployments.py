"""Reads the files of deploy/, and tells which containers Compose or Kubernetes would start, and under which names."""

import json
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from products import ROOT, run

PASSWORD = "a-password"
SECRET = "a-secret-that-only-the-nodes-of-this-test-know"


@dataclass
class Task:
    #: The host name, followed by the other names under which containers find this one.
    names: list[str]
    arguments: list[str]
    environment: dict[str, str]
    #: Commands that succeed in a container that is ready.
    probes: list[list[str]]
    #: The port of the container to which the file leads clients of the gateway.
    gateway_port: int
    #: The volumes of a pod other than /data, by their paths.
    volumes: dict[str, Any] = field(default_factory=dict)


def read_compose(folder: Path) -> list[Task]:
    variables = folder / ".env"
    variables.write_text(f"APUS_IMAGE=apus\nAPUS_PASSWORD={PASSWORD}\nAPUS_CLUSTER_SECRET={SECRET}\n")
    resolved = folder / "resolved.yaml"
    resolved.write_text(run("docker-compose", "--env-file", variables, "-f", ROOT / "deploy/compose.yaml", "config"))
    services = json.loads(run("yq", ".services", resolved))
    (published,) = [port for service in services.values() for port in service.get("ports", [])]
    address, _, gateway_port = published.removesuffix("/tcp").split(":")
    assert address == "127.0.0.1"
    assert all(service["networks"]["default"]["aliases"] == ["apus"] for service in services.values())

    def task(name: str, service: Any) -> Task:
        arguments = [word.replace("$$", "$") for word in service["command"]]
        probes = [["sh", "-c", service["healthcheck"]["test"][1]]] if "healthcheck" in service else []
        names = [service.get("hostname", "unnamed"), name]
        return Task(names, arguments, service["environment"], probes, int(gateway_port))

    assert len({tuple(service["volumes"]) for service in services.values()}) == len(services), "a shared volume"
    return [task(name, service) for name, service in services.items()]


def read_kubernetes(manifest: Path = ROOT / "deploy/kubernetes.yaml") -> list[Task]:
    items = json.loads(run("yq", "--slurp", ".", manifest))
    objects = {(item["kind"], item["metadata"]["name"]): item for item in items}
    service, stateful = objects["Service", "apus"], objects["StatefulSet", "apus"]
    domain, labels = service["metadata"]["name"], stateful["spec"]["template"]["metadata"]["labels"]
    # Pods have names in the DNS only on these conditions.
    assert stateful["spec"]["serviceName"] == domain and service["spec"]["clusterIP"] == "None"
    assert service["spec"]["selector"].items() <= labels.items() and service["spec"]["publishNotReadyAddresses"]
    for_clients = [objects["Service", name]["spec"] for name in ("apus-client", "apus-gateway")]
    assert all(each["selector"].items() <= labels.items() for each in for_clients)
    assert not any("publishNotReadyAddresses" in each for each in for_clients)
    (gateway,) = objects["Service", "apus-gateway"]["spec"]["ports"]

    def task(name: str, owner: Any) -> Task:
        (container,) = owner["spec"]["template"]["spec"]["containers"]
        values = {"metadata.name": name, "metadata.namespace": "shop", "password": PASSWORD, "cluster-secret": SECRET}
        values["metadata.labels['topology.kubernetes.io/zone']"] = f"zone-{int(name[-1]) % 3}"
        values["username"] = "prometheus"
        environment = {variable["name"]: variable.get("value") for variable in container["env"]}
        for variable in container["env"]:
            for source in variable.get("valueFrom", {}).values():
                environment[variable["name"]] = values[source.get("fieldPath") or source["key"]]
        arguments = [re.sub(r"\$\((\w+)\)", lambda found: environment[found[1]], word) for word in container["args"]]
        ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
        requests = [container[kind]["httpGet"] for kind in ("readinessProbe", "livenessProbe") if kind in container]
        # The kubelet asks the address of the pod, and not its loopback address.
        urls = [f"{get.get('scheme', 'HTTP').lower()}://{name}:{ports[get['port']]}{get['path']}" for get in requests]
        probes = [["wget", "-q", "-O", "-", url] for url in urls]
        paths = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
        volumes = {paths[each["name"]]: each for each in owner["spec"]["template"]["spec"].get("volumes", [])}
        names = [name, f"{name}.{domain}", f"{name}.{domain}.shop.svc"]
        return Task(names, arguments, environment, probes, ports[gateway["targetPort"]], volumes)

    pods = [f"{stateful['metadata']['name']}-{index}" for index in range(stateful["spec"]["replicas"])]
    return [task(pod, stateful) for pod in pods]
