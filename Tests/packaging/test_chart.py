"""The output of the Helm chart, and real nodes with its arguments. Tests/kubernetes checks it with the API server."""

import json
import re
import shutil
import subprocess
from dataclasses import replace
from itertools import pairwise

import pytest

from deployments import PASSWORD, read_kubernetes
from products import ROOT, run
from wire import wait_for

CHART = ROOT / "deploy/helm/apus"
HELM = ROOT / ".cache/helm/bin/helm", "--kubeconfig", "/dev/null"
ALL_VALUES = "--values", ROOT / "Tests/packaging/all-values.yaml"
BUNDLE = "etc/ssl/certs/ca-certificates.crt"


def render(*options, check=True):
    return run(*HELM, "template", "apus", CHART, "--namespace", "shop", "--set", "image=apus", *options, check=check)


def test_the_manifest_is_rendered_from_the_chart():
    assert run(ROOT / "packaging/render-manifest") == (ROOT / "deploy/kubernetes.yaml").read_text().strip()


def test_the_chart_knows_the_directives_of_the_reference():
    assert run(ROOT / "packaging/list-directives") == (CHART / "directives.txt").read_text().strip()


def objects(*options):
    """The first object of each kind."""
    text = subprocess.check_output(["yq", "--slurp", "."], input=render(*options), text=True)
    return {item["kind"]: item for item in reversed(json.loads(text))}


def test_the_usual_values_reach_their_objects():
    found = objects(*ALL_VALUES, "--set", "fullnameOverride=cache,archive.credentialsSecret=")
    template = found["StatefulSet"]["spec"]["template"]
    pod, (container,) = template["spec"], template["spec"]["containers"]

    assert all(each["metadata"]["labels"]["team"] == "shop" for each in [*found.values(), template])
    assert template["metadata"]["labels"]["tier"] == "cache"
    assert found["StatefulSet"]["spec"]["selector"]["matchLabels"] == {"app.kubernetes.io/name": "cache"}
    assert pod["serviceAccountName"] == found["ServiceAccount"]["metadata"]["name"] == "cache"
    assert found["ServiceAccount"]["metadata"]["annotations"] == {"example.com/role": "archive"}
    assert "--archive-credentials-file" not in container["args"]
    assert set(pod["affinity"]) == {"nodeAffinity", "podAntiAffinity"}
    assert (pod["priorityClassName"], container["imagePullPolicy"]) == ("system-cluster-critical", "Always")
    assert "runAsUser" not in pod["securityContext"]
    assert pod["securityContext"]["fsGroup"] == container["securityContext"]["runAsGroup"] == 2000
    assert {"name": "TZ", "value": "UTC"} in container["env"]
    assert found["Service"]["spec"]["loadBalancerSourceRanges"] == ["10.0.0.0/8"]
    nodes, clients = found["NetworkPolicy"]["spec"]["ingress"]
    assert nodes == {"from": [{"podSelector": found["StatefulSet"]["spec"]["selector"]}]}
    assert clients["ports"] == [{"port": 6379}, {"port": 6380}]


@pytest.mark.parametrize(
    "value, text",
    [
        ("config.user=app on >a$$b", '">a$$$$b"'),
        ("config.masterauth=$(PASSWORD)", '"$(PASSWORD)"'),
        ("config.hash-max-ziplist-entries=8", "--hash-max-ziplist-entries"),
        ("config.newer=1,checkSettings=false", "--newer"),
        ("zones.label=rack", "labels['topology.kubernetes.io/zone']"),
        ("zones.label=rack,zones.podLabel=rack", "labels['rack']"),
    ],
)
def test_a_value_is_passed_on(value, text):
    assert text in render("--set", value)


@pytest.mark.parametrize(
    "values, timeouts, voters",
    [
        ("replicasPerShard=0", ["3000"], []),
        ("replicasPerShard=1", ["3000"], []),
        ("replicasPerShard=2", ["3000"], ["all"]),
        ("replicasPerShard=3", ["3000"], ["all"]),
        ("replicasPerShard=1,singleShard=true", ["3000"], ["all"]),
        ("replicasPerShard=2,singleShard=true", ["3000"], ["all"]),
        ("replicasPerShard=1,config.cluster-voters=all", ["3000"], ["all"]),
        ("replicasPerShard=2,config.cluster-node-timeout=5000", ["5000"], ["all"]),
        (
            "replicasPerShard=2,config.cluster-node-timeout=15000,config.cluster-voters=primaries",
            ["15000"],
            ["primaries"],
        ),
    ],
)
def test_a_new_cluster_gets_a_node_timeout_and_voters_unless_config_has_them(values, timeouts, voters):
    (container,) = objects("--set", f"nodes=12,{values}")["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    pairs = list(pairwise(container["args"]))

    assert [value for name, value in pairs if name == "--cluster-node-timeout"] == timeouts
    assert [value for name, value in pairs if name == "--cluster-voters"] == voters


def option_values(name, *options):
    (container,) = objects(*options)["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    return [value for option, value in pairwise(container["args"]) if option == f"--{name}"]


def test_a_new_cluster_gets_the_settings_of_apus_init():
    """test_init.py compares recommended.yaml with the file that `apus init` writes."""
    listed = {(f"--{each['name']}", each["value"]) for each in json.loads(run("yq", ".", CHART / "recommended.yaml"))}
    (container,) = objects(*ALL_VALUES)["StatefulSet"]["spec"]["template"]["spec"]["containers"]

    assert ("--single-shard-databases", "8-15") in listed and listed <= set(pairwise(container["args"]))


@pytest.mark.parametrize(
    "config, name, values",
    [
        ({"noeviction-databases": ["8", 9, "12-13"]}, "noeviction-databases", ["8 9 12-13"]),
        ({"noeviction-databases": []}, "noeviction-databases", []),
        ({"single-shard-databases": ""}, "single-shard-databases", [""]),
        ({"http-hosts": ["a", "b"]}, "http-hosts", ["a b"]),
        ({"tls-cluster-names": ["a", "b"]}, "tls-cluster-names", ["a b"]),
        ({"maxmemory-policy": ["allkeys-lru"]}, "maxmemory-policy", ["allkeys-lru"]),
        ({"save": ["900 1", "60 100"]}, "save", ["900 1", "60 100"]),
        ({"cache-databases": ["0-9", 12]}, "noeviction-databases", ["10 11 13 14 15"]),
        ({"cache-databases": "0-15"}, "single-shard-databases", []),
        ({"cluster-databases": 10}, "single-shard-databases", ["8 9"]),
    ],
    ids=str,
)
def test_config_loses_no_item_and_leaves_fitting_queues(config, name, values):
    assert option_values(name, "--set-json", f"config={json.dumps(config)}") == values


def test_the_objects_name_the_namespace_that_the_guard_watches():
    found = objects(*ALL_VALUES, "--set", "metrics.podMonitor.enabled=true")

    assert {each["metadata"].get("namespace") for kind, each in found.items() if "Admission" not in kind} == {"shop"}
    assert "needs Kubernetes 1.30" in render("--kube-version", "1.29.5", check=False)


def test_helm_finds_no_fault():
    run(*HELM, "lint", "--strict", CHART)
    run(*HELM, "lint", "--strict", CHART, *ALL_VALUES, "--set", "image=apus,metrics.podMonitor.enabled=true")


def test_the_values_of_the_guide_are_valid(tmp_path):
    (values,) = re.findall(r"(?s)```yaml\n(.*?)```", (ROOT / "docs/kubernetes.md").read_text())
    (tmp_path / "values.yaml").write_text(values)

    assert "serverName: apus-gateway.shop.svc" in render("--values", tmp_path / "values.yaml")


def test_users_and_renamed_commands_get_an_argument_for_each_word(tmp_path):
    config = r'config={"rename-command": "KEYS \"\"", "user": ["app on \">a b\"", "old off"]}'
    (tmp_path / "manifest.yaml").write_text(render("--set-json", config))

    arguments = read_kubernetes(tmp_path / "manifest.yaml")[0].arguments
    assert "|".join(arguments).endswith("--rename-command|KEYS||--user|app|on|>a b|--user|old|off")


@pytest.mark.parametrize(
    "value, reason",
    [
        ("image=", "Set image to"),
        ("tls.enabled=true", "'enabled' not allowed"),
        ("maxmemory=4Gi", "such as 700mb or 4gb"),
        ("maxmemory=4gb", "does not fit into a pod with 1Gi"),
        ("resources.limits.memory=0.5Gi", "does not fit into a pod with 0.5Gi"),
        ("config.maxmemory-polcy=noeviction", "unknown directive maxmemory-polcy"),
        ("config.maxmemory-policy={allkeys-lru,noeviction}", "only the last item would count"),
        ("podLabels.apus/removed=yes", "does not protect such pods"),
        ("nodes=3", "singleShard=true and replicasPerShard=2"),
        ("serviceAccount.annotations.role=archive", "needs serviceAccount.create"),
        ("replicasPerShard=2", "Three shards need 9 nodes"),
        ("archive.url=file:///data", "/archive/url"),
        ("archive.url=s3://backups", "needs archive.credentialsSecret"),
        ("metrics.podMonitor.enabled=true", "needs metrics.secret"),
    ],
)
def test_a_wrong_value_is_refused(value, reason):
    output = render("--set", value, check=False)

    assert output.startswith("Error") and reason in output


@pytest.fixture
def secrets(tmp_path):
    """A folder with the Secrets that all-values.yaml mounts."""
    folder = tmp_path / "secrets"
    for name in ("certificate", "store", "encryption"):
        (folder / name).mkdir(parents=True)
    (folder / "store/credentials").write_text(f"aws_access_key_id = tester\naws_secret_access_key = {PASSWORD}\n")
    (folder / "encryption/key").write_text("5a" * 32)
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
    authority = f"{request} -subj /CN=authority -keyout ../ca.key -out ca.crt"
    node = f"""{request} -subj /CN=node -keyout tls.key -out tls.crt -CA ca.crt -CAkey ../ca.key
        -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:10.0.0.1"""
    for command in (authority, node):
        run(*command.split(), cwd=folder / "certificate")
    return folder


@pytest.fixture
def store(network, secrets, tmp_path):
    """MinIO with TLS on the first host."""
    host, folder = network.add_host(), tmp_path / "minio"
    (folder / "data/backups").mkdir(parents=True)
    (folder / "certs").mkdir()
    shutil.copy(secrets / "certificate/tls.crt", folder / "certs/public.crt")
    shutil.copy(secrets / "certificate/tls.key", folder / "certs/private.key")
    command = ["nsenter", f"--net={host.namespace}", "env", "-i", f"HOME={folder}", "MINIO_UPDATE=off"]
    command += ["MINIO_BROWSER=off", "MINIO_ROOT_USER=tester", f"MINIO_ROOT_PASSWORD={PASSWORD}"]
    command += [ROOT / ".cache/minio/bin/minio", "server", "--quiet", "--certs-dir", "certs", "data"]
    with subprocess.Popen(command, cwd=folder) as process:
        yield
        process.kill()


@pytest.fixture
def start_pods(image, engine, network, secrets, tmp_path):
    """Starts the first pods of a rendered chart, in a copy of the image (`root`) that has their volumes."""

    def start_pods(count, *options):
        (tmp_path / "manifest.yaml").write_text(render(*options))
        tasks = read_kubernetes(tmp_path / "manifest.yaml")[:count]
        copy = replace(image, root=tmp_path / "root")
        run("cp", "-a", image.root, copy.root)
        for path, volume in tasks[0].volumes.items():
            target = copy.root / path.lstrip("/")
            if secret := volume.get("secret"):
                for file in shutil.copytree(secrets / secret["secretName"], target).iterdir():
                    shutil.chown(file, group=image.group)
                    file.chmod(secret["defaultMode"])
            else:
                target.symlink_to("data")
        places = [(task, network.add_host()) for task in tasks]
        engine.set_names({name: host.address for task, host in places for name in task.names})
        return [
            (task, engine.start(copy, host, *task.arguments, name=task.names[0], environment=task.environment))
            for task, host in places
        ]

    return start_pods


def http_status(node, url, *options):
    """Asks as the kubelet does: at the address of the pod, and without showing or checking a certificate."""
    url = re.sub(r"apus-\d", node.host.address, url)
    curl = "curl", "--noproxy", "*", "-skm", "10", "-o", "/dev/null", "-w", "%{http_code}"
    return int(run("nsenter", f"--net={node.host.namespace}", *curl, *options, url, check=False))


def cli(node, words):
    return node.execute("redis-cli", "--tls", "--cacert", "/etc/apus/tls/ca.crt", *words.split())[1]


def test_nine_nodes_run_with_tls_metrics_an_archive_and_a_tier(store, start_pods, secrets, tmp_path):
    pods = start_pods(9, *ALL_VALUES, "--set", "config.archive-interval=1,config.repl-diskless-sync-delay=0")
    wait_for(lambda: all(http_status(node, probe[-1]) == 200 for task, node in pods for probe in task.probes), 90, 1)
    task, node = pods[0]

    assert cli(node, f"-p {task.gateway_port} MSET a 1 b 2 c 3") == "OK"
    assert not any(node.execute("redis-cli", "-p", port, "PING")[0] for port in ("6379", "6380"))
    assert "cluster_shard_copies:3" in cli(node, "CLUSTER INFO")
    assert "tier_status:ok" in cli(node, "INFO coldvalues")
    settings = {"replica-write-quorum": "1", "value-compression": "yes", "repl-backlog-size": "20000000"}
    assert {name: cli(node, f"CONFIG GET {name}").split()[1] for name in settings} == settings
    assert http_status(node, "https://apus-0:8080/metrics") == 401
    assert http_status(node, "https://apus-0:8080/metrics", "-u", f"prometheus:{PASSWORD}") == 200
    assert cli(node, "--user prometheus DBSIZE").startswith("NOPERM")

    verify = """apus archive verify s3://backups/shop --endpoint https://10.0.0.1:9000
        --credentials-file /etc/apus/archive-credentials/credentials
        --encryption-key-file /etc/apus/archive-encryption/key"""
    wait_for(lambda: "3 keys" in node.execute(*verify.split())[1], 60, 1, what="the keys in the archive")

    # Without AWS_CA_BUNDLE, libcurl trusts the bundle of the image.
    bundle = tmp_path / "root" / BUNDLE
    assert bundle.read_text().count("BEGIN CERTIFICATE") > 100
    bundle.write_text(bundle.read_text() + (secrets / "certificate/ca.crt").read_text())
    assert "3 keys" in node.execute("env", "-u", "AWS_CA_BUNDLE", *verify.split())[1]


def test_the_probes_work_although_clients_need_certificates(start_pods):
    ((task, node),) = start_pods(1, "--set", "tls.secret=certificate,tls.clientCertificates=true")
    wait_for(node.is_ready, what="the start")

    assert [http_status(node, probe[-1]) for probe in task.probes] == [503, 200]
    assert cli(node, "PING") != "PONG"
    assert cli(node, "--cert /etc/apus/tls/tls.crt --key /etc/apus/tls/tls.key PING") == "PONG"


def test_three_pods_form_one_shard(start_pods):
    pods = start_pods(3, "--set", "nodes=3,replicasPerShard=2,singleShard=true,tls.secret=certificate")
    wait_for(lambda: all(http_status(node, task.probes[0][-1]) == 200 for task, node in pods), 90, 1)
    task, node = pods[0]

    assert cli(node, f"-p {task.gateway_port} MSET a 1 b 2") == "OK"
    assert cli(node, "CONFIG GET cluster-require-full-coverage").split()[1] == "no"
    wait_for(lambda: "cluster_shard_copies:3" in cli(node, "CLUSTER INFO"))
