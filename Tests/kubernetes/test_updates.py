"""Installations and updates of the chart, with the real helm, API server and controllers."""

import json
import uuid

import pytest

from control_plane import ROOT, control_plane
from wire import wait_for, wait_for_value

CHART = ROOT / "deploy/helm/apus"
UPDATE = "bash", CHART / "update-pods.bash", "apus"
PODS = [f"apus-{number}" for number in range(6)]


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    with control_plane(tmp_path_factory.mktemp("kubernetes")) as client:
        yield client


@pytest.fixture(autouse=True)
def namespace(client):
    """Each test has a namespace with the strictest rules for pods."""
    name = uuid.uuid4().hex
    client.run("kubectl", "create", "namespace", name)
    client.run("kubectl", "label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")
    client.run("kubectl", "config", "set-context", "--current", "--namespace", name)


def install(client, image, *options, release="apus"):
    client.run("helm", "upgrade", "--install", release, CHART, "--set", f"image={image}", *options)


def apply(client, path, image):
    client.run("kubectl", "apply", "-f", "-", text=(ROOT / path).read_text().replace("APUS_IMAGE", image))


def images(client):
    pods = json.loads(client.run("kubectl", "get", "pods", "-o", "json"))["items"]
    return [pod["spec"]["containers"][0]["image"] for pod in pods]


def expect_images(client, expected):
    wait_for_value(expected, lambda: images(client), 60, 0.5)


def set_ready(client, pod, is_ready=True):
    condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": "2020-01-01T00:00:00Z"}
    status = json.dumps({"status": {"phase": "Running", "conditions": [condition]}})
    client.run("kubectl", "patch", "pod", pod, "--subresource=status", "--type=merge", "-p", status)


def start_pods(client, down=()):
    expect_images(client, ["old"] * 6)
    for pod in PODS:
        set_ready(client, pod, pod not in down)


def stalled_update(client):
    return client.run("env", "WAIT_SECONDS=4", *UPDATE, check=False)


def test_all_pods_start_although_none_is_ready_also_after_all_were_down(client):
    install(client, "old")
    start_pods(client)

    client.run("kubectl", "delete", "pods", "--all")

    expect_images(client, ["old"] * 6)


def test_two_releases_share_a_namespace_and_all_options_are_valid(client):
    install(client, "plain")
    install(client, "full", "-f", ROOT / "Tests/packaging/all-values.yaml", release="cache")

    expect_images(client, ["plain"] * 6 + ["full"] * 9)


def test_an_update_waits_for_a_dead_pod_and_then_goes_one_by_one(client):
    install(client, "old")
    start_pods(client, down=["apus-2"])
    install(client, "new")

    assert "5 of 6 pods are ready, but not apus-2" in stalled_update(client)
    expected = ["old", "old", "new", "old", "old", "old"]
    assert images(client) == expected

    with client.running(*UPDATE) as update:
        for number in (2, 5, 4, 3, 1, 0):
            expected[number] = "new"
            expect_images(client, expected)
            set_ready(client, PODS[number])
        assert update.wait(60) == 0


def test_the_api_server_refuses_to_stop_one_of_two_pods_that_are_not_ready(client):
    install(client, "old")
    start_pods(client, down=["apus-1", "apus-2"])
    install(client, "new")

    assert "disruption budget" in stalled_update(client)
    assert images(client) == ["old"] * 6


def test_a_rollback_replaces_the_pod_that_does_not_start(client):
    install(client, "old")
    start_pods(client)
    install(client, "broken")

    with client.running(*UPDATE) as update:
        expect_images(client, ["old"] * 5 + ["broken"])
        set_ready(client, "apus-5", False)
        client.run("helm", "rollback", "apus")

        expect_images(client, ["old"] * 6)
        set_ready(client, "apus-5")
        assert update.wait(60) == 0


@pytest.mark.parametrize("tool", ["kubectl", "helm"])
def test_the_manifest_of_version_1_1_is_upgraded_in_place(client, tool):
    apply(client, "Tests/kubernetes/manifest-1.1.yaml", "old")
    start_pods(client)

    if tool == "helm":
        install(client, "new", "--take-ownership", "--force-conflicts")
    else:
        apply(client, "deploy/kubernetes.yaml", "new")

    observed = "kubectl", "get", "statefulset/apus", "-o", "jsonpath={.status.observedGeneration}"
    wait_for(lambda: client.run(*observed) != "1", 60, 0.5)
    assert images(client) == ["old"] * 6
    with client.running(*UPDATE):
        expect_images(client, ["old"] * 5 + ["new"])
