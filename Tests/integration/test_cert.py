"""Clients accept the certificate of `apus init --tls`, and `apus cert` changes it while the cluster runs."""

import os
import random
import re
import socket
import ssl
import subprocess

import pytest
import redis

from names import name_server
from nodes import APUS, free_port
from wire import wait_for

pytestmark = pytest.mark.apus_only
LOCAL = {"localhost", "127.0.0.1", "0:0:0:0:0:0:0:1"}


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    return name_server(tmp_path_factory.mktemp("names"))


@pytest.fixture
def apus(environment):
    def apus(*words, codes=(0,)):
        done = subprocess.run([APUS[0], *map(str, words)], env=environment, capture_output=True, text=True, timeout=30)
        assert done.returncode in codes, (words, done.stderr)
        return done.stdout + done.stderr

    return apus


def openssl(folder, words, check=True):
    return subprocess.run(["openssl", *words.split()], cwd=folder, capture_output=True, text=True, check=check)


def hosts(folder):
    openssl(folder, "verify -x509_strict -CAfile ca.crt node.crt")
    text = openssl(folder, "x509 -in node.crt -noout -ext subjectAltName").stdout
    return set(re.findall(r"(?:DNS|IP Address):([^,\s]+)", text))


def contents(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir()}


def start_node(start, folder, number, port, *options):
    """Starts a node at 127.0.0.NUMBER."""
    own = ["--bind", f"127.0.0.{number}", "--bind-source-addr", f"127.0.0.{number}", "--port", 0, "--tls-port", port]
    node = start("apus", *own, "--gateway-tls-port", 0, "--http-port", 0, *options, start=False, cluster=True)
    node.options.insert(0, str(folder / "apus.conf"))
    return node.start()


def login(folder, user="admin"):
    password = (folder / f"{user}-password").read_text().strip()
    tls = {"ssl": True, "ssl_ca_certs": str(folder / "ca.crt"), "ssl_check_hostname": True}
    return {"username": user, "password": password, **tls}


def accepts(folder, address, name):
    context = ssl.create_default_context(cafile=folder / "ca.crt")
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    try:
        with socket.create_connection(address, 10) as link, context.wrap_socket(link, server_hostname=name):
            return True
    except ssl.SSLCertVerificationError:
        return False


def test_redis_py_follows_a_redirection_to_a_machine_that_was_added_later(apus, start, tmp_path):
    folder, port = tmp_path / "shop", free_port()
    names = ["--tls-host", "node2.test", "--tls-host", "node3.test", "--tls-host", "node4.test"]
    apus("init", folder, "--tls", "--replicas", 0, *names, "--seeds", f"127.0.0.2:{port}")
    quick = "--tls-auto-reload-interval", 1
    for number in 2, 3, 4:
        start_node(start, folder, number, port, *quick)
    admins = [redis.Redis(f"127.0.0.{number}", port, **login(folder)) for number in (2, 3, 4, 5)]
    wait_for(lambda: all(admin.cluster("info")["cluster_slots_ok"] == "16384" for admin in admins[:3]), 60, 0.2)
    wait_for(lambda: all(admin.cluster("info")["cluster_state"] == "ok" for admin in admins[:3]), 60, 0.2)
    connection_id = admins[0].client_id()
    client = redis.RedisCluster("127.0.0.2", port, **login(folder, "app"))
    assert [client.set(key, key) for key in "abc"] == [True] * 3  # Each shard has one of these keys.

    assert "by themselves" in apus("cert", folder, "--tls-host", "node5.test", "--tls-host", "balancer.test")

    wait_for(lambda: all(accepts(folder, (f"127.0.0.{n}", port), "balancer.test") for n in (2, 3, 4)), 30, 0.2)
    assert admins[0].client_id() == connection_id
    start_node(start, folder, 5, port, *quick)

    def moved_key():
        rows = admins[3].execute_command("CLUSTER SLOTS")
        own = [row[0] for row in rows if row[2][0] in ("127.0.0.5", b"127.0.0.5")]
        return own and next(key for key in map(str, range(10**6)) if client.keyslot(key) == own[0])

    key = wait_for(moved_key, 60, 0.2)
    assert client.get_node_from_key(key).host != "127.0.0.5"
    assert client.set(key, "moved") and client.get_node_from_key(key).host == "127.0.0.5"
    for each in client, *admins:
        each.close()


def test_the_printed_command_reloads_a_node_that_does_not_look_at_its_files(apus, start, tmp_path):
    folder, port = tmp_path / "Tom's shop", free_port()
    apus("init", folder, "--tls", "--seeds", f"127.0.0.1:{port}")
    text = (folder / "apus.conf").read_text()
    (folder / "apus.conf").write_text(re.sub("tls-auto-reload-interval .*", "", text))
    start_node(start, folder, 1, port)

    (line,) = re.findall("`(apus cluster [^`]*)`", apus("cert", folder, "--tls-host", "balancer.test"))

    assert not accepts(folder, ("127.0.0.1", port), "balancer.test")
    subprocess.run(["bash", "-c", f'apus() {{ "$0" "$@"; }}; {line}', APUS[0]], check=True, timeout=60)
    assert accepts(folder, ("127.0.0.1", port), "balancer.test")


def test_a_renewal_replaces_only_the_certificate_and_keeps_its_hosts_key_and_owner(apus, tmp_path):
    folder = tmp_path / "shop"
    apus("init", folder, "--tls", "--tls-host", "*.shop.test,2001:db8::1,old.test")
    (folder / "ca.key").rename(tmp_path / "ca.key")
    (folder / "node.crt").rename(tmp_path / "linked.crt")
    (folder / "node.crt").symlink_to(tmp_path / "linked.crt")
    (folder / "node.crt").chmod(0o640)
    owner = os.geteuid() or 1234
    os.chown(folder / "node.crt", owner, -1)
    before, key = contents(folder), openssl(folder, "pkey -in node.key -pubout").stdout

    with (folder / "node.crt").open("rb") as opened:
        apus("cert", folder, "--ca-key", tmp_path / "ca.key", "--days", 2, "--remove-host", "OLD.test")
        assert opened.read() == before["node.crt"]

    assert [name for name, data in contents(folder).items() if data != before.get(name)] == ["node.crt"]
    assert hosts(folder) == LOCAL | {"*.shop.test", "2001:DB8:0:0:0:0:0:1"}
    assert openssl(folder, "x509 -in node.crt -noout -pubkey").stdout == key
    status = (folder / "node.crt").stat()
    assert (folder / "node.crt").is_symlink() and (status.st_uid, status.st_mode & 0o777) == (owner, 0o640)
    ends = [openssl(folder, f"x509 -in node.crt -checkend {days * 86400}", check=False).returncode for days in (1, 3)]
    assert ends == [0, 1]


def test_a_certificate_made_by_hand_keeps_its_subject_and_ends_with_its_authority(apus, tmp_path):
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
    openssl(tmp_path, f"{request} -days 30 -subj /CN=ca -addext keyUsage=keyCertSign -keyout ca.key -out ca.crt")
    node = f"{request} -subj /CN=member -keyout node.key -out node.crt -CA ca.crt -CAkey ca.key -addext subjectAltName="
    openssl(tmp_path, node + "DNS:a.test")

    assert re.search("(?s)lasts (29|30) days.*the CA certificate expires", apus("cert", tmp_path))
    assert "member" in openssl(tmp_path, "x509 -in node.crt -noout -subject").stdout and hosts(tmp_path) == {"a.test"}

    openssl(tmp_path, node + "URI:spiffe://shop/node")
    assert "Renew it with the tool that has" in apus("cert", tmp_path, codes=[1])


def test_hosts_get_the_form_that_clients_check(apus, tmp_path):
    words = ["Node7.test.:7000", "[2001:db8::1]:7000", "10.0.0.1:7000", "unknown.test.", "self.test"]

    text = apus("init", tmp_path, "--tls", *(f"--tls-host={word}" for word in words), "--seeds", "node8.test.:7@8")

    addresses = {"127.0.0.7", "127.0.0.8", "10.0.0.1", "2001:DB8:0:0:0:0:0:1"}
    assert hosts(tmp_path) == LOCAL | addresses | {"node7.test", "node8.test", "unknown.test", "self.test"}
    assert "no address was found for self.test, unknown.test." in text


def test_a_mistake_names_its_cause_and_changes_no_file(apus, tmp_path):
    one, other = tmp_path / "one", tmp_path / "other"
    for folder in one, other:
        apus("init", folder, "--tls")
    (other / "node.crt").write_bytes((one / "node.crt").read_bytes())
    before = contents(one), contents(other)
    bad_hosts = ["", "7000", "10.0.0.256", "a..b", "a.*.b", "*", "a/b", "a:b", "fe80::1%lo", "ä.test", "a" * 64]

    for words, cause in [
        ([tmp_path], "Name the folder of"),
        ([other], "Renew it with the tool that has"),
        ([one, "--ca-key", other / "ca.key"], "--ca-key"),
        ([one, "--ca-key", tmp_path / "missing"], "--ca-key"),
        ([one, "--days", 2**62], "--days must be"),
        ([one, "--remove-host", "a.test"], "is not for a.test"),
        ([one, "--remove-host", "localhost,::1,127.0.0.1"], "at least one host"),
        *(([one, "--tls-host", host], f"'{host}' is neither") for host in bad_hosts),
    ]:
        assert cause in apus("cert", *words, codes=[1, 64])
    assert (contents(one), contents(other)) == before


def test_no_host_and_no_damaged_file_crashes_the_tool(apus, tmp_path):
    apus("init", tmp_path, "--tls")
    generator, whole = random.Random(100), (tmp_path / "node.crt").read_bytes()
    for _ in range(15):
        host = "".join(generator.choices(["a", "1", ".", ":", "::", "*", "[", "]", ",", "-", "%", "٣", "b" * 62], k=4))
        assert "OpenSSL" not in apus("cert", tmp_path, f"--tls-host={host}", codes=[0, 64]), host
    assert hosts(tmp_path) >= LOCAL
    for _ in range(10):
        place = generator.randrange(len(whole))
        (tmp_path / "node.crt").write_bytes(whole[:place] + generator.choice([b"", b"A" + whole[place + 1 :]]))
        apus("cert", tmp_path, codes=[0, 1])
