"""Installations and updates of the chart, with the real helm, API server and controllers."""

import json
import shutil
import uuid
from itertools import pairwise

import pytest

from control_plane import ROOT, control_plane
from wire import wait_for, wait_for_value

CHART = ROOT / "deploy/helm/apus"
UPDATE = "bash", CHART / "update-pods.bash", "apus"
FORMER_CHART = ROOT / "Tests/kubernetes/chart-1.2"
UNGUARDED = "--set", "guard.enabled=false"
TWO_REPLICAS = "--set", "nodes=9,replicasPerShard=2"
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
    install(client, "old", *UNGUARDED)
    start_pods(client, down=["apus-2"])
    install(client, "new", *UNGUARDED)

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
    install(client, "old", *UNGUARDED)
    start_pods(client, down=["apus-1", "apus-2"])
    install(client, "new", *UNGUARDED)

    assert "disruption budget" in stalled_update(client)
    assert images(client) == ["old"] * 6


def test_a_rollback_replaces_the_pod_that_does_not_start(client):
    install(client, "old", *UNGUARDED)
    start_pods(client)
    install(client, "broken", *UNGUARDED)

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
        install(client, "new", *UNGUARDED, "--take-ownership", "--force-conflicts")
    else:
        apply(client, "deploy/kubernetes.yaml", "new")

    observed = "kubectl", "get", "statefulset/apus", "-o", "jsonpath={.status.observedGeneration}"
    wait_for(lambda: client.run(*observed) != "1", 60, 0.5)
    assert images(client) == ["old"] * 6
    with client.running(*UPDATE):
        expect_images(client, ["old"] * 5 + ["new"])


def sync(client, image, *options):
    """Applies the chart as Argo CD does, without `lookup` and without a release."""
    text = client.run("helm", "template", "apus", CHART, "--set", f"image={image}", *options)
    client.run("kubectl", "apply", "--server-side", "-f", "-", text=text)


def wait_for_guard(client):
    trial = "kubectl", "scale", "statefulset/apus", "--replicas=0", "--dry-run=server"
    wait_for(lambda: "would delete" in client.run(*trial, check=False), 30, 0.5)


def expect_held_update(client, pod):
    events = "kubectl", "get", "events", "--field-selector", "reason=FailedDelete"
    wait_for(
        lambda: any(f'"{pod}"' in line and "update waits" in line for line in client.run(*events).splitlines()), 30, 0.5
    )


@pytest.mark.parametrize("deploy", [install, sync])
def test_an_update_needs_no_script_and_waits_while_a_pod_is_down(client, deploy):
    deploy(client, "old")
    start_pods(client, down=["apus-0"])
    wait_for_guard(client)

    deploy(client, "new")

    expect_held_update(client, "apus-5")
    assert images(client) == ["old"] * 6
    client.run("kubectl", "delete", "pod", "apus-0")
    expected = ["old"] * 6
    for number in (0, 5, 4, 3, 2, 1):
        expected[number] = "new"
        expect_images(client, expected)
        set_ready(client, PODS[number])
    revisions = "kubectl", "get", "statefulset/apus", "-o", "jsonpath={.status['currentRevision','updateRevision']}"
    wait_for_value(1, lambda: len(set(client.run(*revisions).split())), 30, 0.5)


def test_a_rollback_needs_no_script(client):
    install(client, "old")
    start_pods(client)
    wait_for_guard(client)
    install(client, "broken")
    expect_images(client, ["old"] * 5 + ["broken"])
    set_ready(client, "apus-5", False)

    client.run("helm", "rollback", "apus")

    expect_images(client, ["old"] * 6)


def test_the_guard_lets_only_removed_pods_go(client):
    sync(client, "old", "--set", "nodes=8")
    expect_images(client, ["old"] * 8)
    set_ready(client, "apus-7")
    wait_for_guard(client)

    for _ in range(2):
        with pytest.raises(AssertionError, match="Keep nodes=8") as refusal:
            sync(client, "old")
        client.run(*str(refusal.value).split("and run: ")[1].splitlines()[0].split())
    sync(client, "old")

    expect_images(client, ["old"] * 6)


@pytest.mark.parametrize("server_side", ["true", "false"])
def test_the_former_chart_is_upgraded_in_place_and_no_rollback_deletes_a_shard(client, server_side):
    client.run("helm", "install", "apus", FORMER_CHART, "--set", "image=old", f"--server-side={server_side}")
    start_pods(client, down=["apus-2"])
    with pytest.raises(AssertionError, match="all pods ready"):
        install(client, "new")
    with pytest.raises(AssertionError, match="Use --reset-then-reuse-values"):
        install(client, "new", "--reuse-values")
    set_ready(client, "apus-2")
    client.run("kubectl", "wait", "statefulset/apus", "--for=jsonpath={.status.readyReplicas}=6")

    install(client, "new", "--reset-then-reuse-values")
    expect_images(client, ["old"] * 5 + ["new"])
    install(client, "new", "--set", "nodes=8")
    expect_images(client, ["old"] * 5 + ["new"] * 3)
    wait_for_guard(client)

    for revision in "21":
        assert "Keep nodes=8" in client.run("helm", "rollback", "apus", revision, check=False)
    assert "Error" in client.run("helm", "rollback", "apus", "1", check=False)
    assert images(client) == ["old"] * 5 + ["new"] * 3
    install(client, "old", "--set", "nodes=8")
    wait_for(lambda: images(client)[7:] == ["old"], 30, 0.5)


def test_a_dependency_has_its_own_name_unless_the_former_chart_has_installed_it(client, tmp_path):
    parent = tmp_path / "shop"
    shutil.copytree(FORMER_CHART, parent / "charts/apus")
    dependency = {"name": "apus", "version": "*", "condition": "apus.enabled"}
    chart = {"apiVersion": "v2", "name": "shop", "version": "0.1.0", "dependencies": [dependency]}
    (parent / "Chart.yaml").write_text(json.dumps(chart))
    client.run("helm", "install", "apus", parent, "--set", "apus.image=old")
    start_pods(client)
    client.run("kubectl", "wait", "statefulset/apus", "--for=jsonpath={.status.readyReplicas}=6")
    shutil.copytree(CHART, parent / "charts/apus", dirs_exist_ok=True)

    client.run("helm", "upgrade", "apus", parent, "--set", "apus.image=new")
    values = "apus.enabled=true,apus.image=small,apus.nodes=3,apus.singleShard=true,apus.replicasPerShard=2"
    client.run("helm", "install", "shop", parent, "--set", values)

    expect_images(client, ["old"] * 5 + ["new"] + ["small"] * 3)
    selected = client.run("kubectl", "get", "pods", "-l", "app.kubernetes.io/name=shop-apus", "-o", "name")
    assert selected.split() == [f"pod/shop-apus-{number}" for number in range(3)]


def test_the_first_wave_guards_the_pods_of_the_former_chart_also_while_one_is_missing(client):
    text = client.run("helm", "template", "apus", FORMER_CHART, "--set", "image=old")
    client.run("kubectl", "apply", "--server-side", "-f", "-", text=text)
    start_pods(client, down=["apus-0"])
    sync(client, "new", "--show-only", "templates/guard.yaml")
    wait_for_guard(client)

    sync(client, "new")

    expect_held_update(client, "apus-5")
    assert images(client) == ["old"] * 6
    # A pod without the label does not count, and its name prevents a replacement.
    client.run("kubectl", "label", "pod", "apus-0", "app.kubernetes.io/name-")
    trial = "kubectl", "--kubeconfig=controller", "delete", "pod", "apus-5", "--dry-run=server"
    namespace = client.run("kubectl", "config", "view", "-o", "jsonpath={..namespace}")
    assert "until all other pods are ready" in client.run(*trial, "--namespace", namespace, check=False)


@pytest.mark.parametrize("server_side", ["true", "false"])
def test_a_release_can_go_back_to_the_former_chart(client, server_side):
    client.run("helm", "install", "apus", FORMER_CHART, "--set", "image=old", f"--server-side={server_side}")
    start_pods(client)
    client.run("kubectl", "wait", "statefulset/apus", "--for=jsonpath={.status.readyReplicas}=6")
    install(client, "new")

    client.run("helm", "rollback", "apus")

    assert client.run("kubectl", "get", "statefulset/apus", "-o", "jsonpath={.spec.updateStrategy.type}") == "OnDelete"


def test_the_guard_refuses_a_cluster_that_it_would_not_watch(client):
    namespace = client.run("kubectl", "config", "view", "-o", "jsonpath={..namespace}")
    text = client.run("helm", "template", "apus", CHART, "--set", "image=old", "--namespace", "elsewhere")
    assert "does not match" in client.run("kubectl", "apply", "-n", namespace, "-f", "-", text=text, check=False)

    # Kustomize changes the namespace of the objects, but not that in the bindings.
    moved = text.replace('  namespace: "elsewhere"', f'  namespace: "{namespace}"')
    trial = "kubectl", "apply", "--dry-run=server", "-f", "-"
    wait_for(lambda: f"--namespace {namespace}" in client.run(*trial, text=moved, check=False), 30, 0.5)
    assert images(client) == []


def test_the_guard_keeps_the_data_of_missing_pods_until_its_rule_is_lifted(client):
    install(client, "old", "--set", "nodes=8")
    expect_images(client, ["old"] * 8)
    wait_for_guard(client)
    # A pod without the label does not count, and its name prevents a replacement.
    client.run("kubectl", "label", "pods", "apus-6", "apus-7", "app.kubernetes.io/name-")
    shrink = "kubectl", "scale", "statefulset/apus", "--replicas=6", "--dry-run=server"

    wait_for(lambda: "A pod is missing" in client.run(*shrink, check=False), 30, 0.5)
    with pytest.raises(AssertionError, match="A pod is missing") as refusal:
        install(client, "old", "--set", "nodes=6")

    client.run(*str(refusal.value).split("`")[1].split())
    wait_for(lambda: "scaled" in client.run(*shrink, check=False), 30, 0.5)


def pod_options(client):
    """The last values among the arguments of the pods."""
    path = "jsonpath={.spec.template.spec.containers[0].args}"
    words = json.loads(client.run("kubectl", "get", "statefulset/apus", "-o", path))
    return {name: value for name, value in pairwise(words) if name.startswith("--")}


@pytest.mark.parametrize("commit", ["85f0ae46", "6e799059"], ids=["chart 1.1.0", "chart 1.2.0"])
def test_a_release_keeps_its_placement_and_all_other_settings(client, tmp_path, commit):
    client.run("git", "-C", ROOT, "archive", "--output", tmp_path / "chart.tar", f"{commit}:deploy/helm/apus")
    shutil.unpack_archive(tmp_path / "chart.tar", tmp_path / "apus")
    client.run("helm", "install", "apus", tmp_path / "apus", "--set", "image=old", *TWO_REPLICAS)
    before = pod_options(client)

    for option in "--reuse-values", "--reset-then-reuse-values":
        install(client, "new", option)
        assert pod_options(client) == before

    client.run("helm", "rollback", "apus", "1")
    assert pod_options(client) == before


def test_a_new_release_keeps_its_databases_for_queues(client):
    install(client, "old")

    install(client, "new", "--set", "config.cache-databases=9")

    assert [pod_options(client)[f"--{kind}-databases"] for kind in ("single-shard", "noeviction")] == ["8-15"] * 2


def timeout_and_voters(client):
    """None leaves the default of the server."""
    options = pod_options(client)
    return options.get("--cluster-node-timeout"), options.get("--cluster-voters")


@pytest.mark.parametrize("server_side", ["true", "false"])
@pytest.mark.parametrize(
    "chart, expected", [(FORMER_CHART, (None, None)), (CHART, ("3000", "all"))], ids=["old", "new"]
)
def test_a_release_keeps_its_node_timeout_and_voters(client, chart, expected, server_side):
    unguarded = UNGUARDED if chart == CHART else ()
    options = "--set", "image=old", *TWO_REPLICAS, *unguarded, f"--server-side={server_side}"
    client.run("helm", "install", "apus", chart, *options)
    assert timeout_and_voters(client) == expected

    for options in (["--reset-then-reuse-values"], ["--reuse-values"], ["--reset-values", *TWO_REPLICAS], TWO_REPLICAS):
        install(client, "new", *UNGUARDED, *options)
        assert timeout_and_voters(client) == expected, options

    client.run("kubectl", "delete", "statefulset/apus")
    install(client, "new", "--reuse-values")
    assert timeout_and_voters(client) == expected


@pytest.mark.parametrize("before, after, voters", [(1, 2, None), (2, 1, "all")])
def test_another_number_of_replicas_does_not_change_the_voters(client, before, after, voters):
    install(client, "old", "--set", f"nodes=9,replicasPerShard={before}")

    install(client, "old", "--set", f"nodes=9,replicasPerShard={after}")

    assert timeout_and_voters(client) == ("3000", voters)


@pytest.mark.parametrize("is_new, defaults", [(False, (None, None)), (True, ("3000", "all"))])
def test_config_overrides_the_node_timeout_and_voters_until_it_is_removed(client, is_new, defaults):
    if not is_new:
        client.run("helm", "install", "apus", FORMER_CHART, "--set", "image=old", *TWO_REPLICAS)
    config = "--set", "config.cluster-node-timeout=5000,config.cluster-voters=primaries"

    install(client, "old", *UNGUARDED, *TWO_REPLICAS, *config)
    assert timeout_and_voters(client) == ("5000", "primaries")
    install(client, "new", "--reuse-values")
    assert timeout_and_voters(client) == ("5000", "primaries")
    install(client, "new", *UNGUARDED, *TWO_REPLICAS, "--reset-values")
    assert timeout_and_voters(client) == defaults


@pytest.mark.parametrize(
    "manifest, timeout", [("Tests/kubernetes/manifest-1.1.yaml", None), ("deploy/kubernetes.yaml", "3000")]
)
def test_a_cluster_keeps_its_node_timeout_when_it_moves_to_helm(client, manifest, timeout):
    apply(client, manifest, "old")

    install(client, "new", *UNGUARDED, "--take-ownership", "--force-conflicts")

    assert timeout_and_voters(client) == (timeout, None)
