"""An archive in a real S3 server outlasts outages, errors and slow replies."""

import itertools
import os
import subprocess
import time

import pytest

from archives import KEYS, Archive, moment, running_store, status
from standbys import form, state, wait_until
from wire import wait_for

pytestmark = pytest.mark.apus_only


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    with running_store(tmp_path_factory.mktemp("s3")) as store:
        yield store


@pytest.fixture
def archive(store, tmp_path):
    (keys := tmp_path / "keys").write_text(
        "[default]\naws_access_key_id = {}\naws_secret_access_key = {}\n".format(*KEYS)
    )
    store.faults, store.outage = iter(()), ""
    return Archive(
        tmp_path,
        f"s3://backups/{tmp_path.name}/a b&é",
        endpoint=f"http://127.0.0.1:{store.server_port}",
        credentials_file=keys,
    )


def test_the_log_waits_during_an_outage_and_a_restart(start, store, archive):
    node = start("apus", *archive.options, "--appendonly", "yes")
    archive.catch_up()
    store.outage = "hang up"
    node.call("SET", "large", value := os.urandom(9 << 20))
    during = moment()
    wait_for(lambda: status(node)["archive_status"] == "err", 30)
    node.call("DEL", "large")
    node.restart()
    store.faults = itertools.cycle(["", "error", "", "slow", "half", "", ""])
    archive.catch_up()

    assert archive.restore(start("apus"), during).call("GET", "large") == value and len(archive.windows()) == 1


def standby_with_replica(start, archive):
    options = ["--standby-of", archive.url, *archive.access, "--repl-diskless-sync-delay", 0]
    primary, replica = form(start, 1, *options, spares=1)
    assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
    return primary, replica


def fail_over_in_copy(store, former, successor):
    wait_for(lambda: any("/base/" in path for path in store.paths), 30)
    wait_for(lambda: successor.call("ROLE")[3] == b"connected")
    assert successor.call("CLUSTER", "FAILOVER") == "OK"
    wait_for(lambda: former.call("ROLE")[0] == b"slave")


def test_a_replaced_applier_leaves_the_copy_to_its_successor(start, store, archive):
    source = start("apus", *archive.options)
    source.call("SET", "precious", 1)
    archive.catch_up()
    source.stop()
    store.paths.clear()
    with store.bases:
        former, successor = standby_with_replica(start, archive)
        fail_over_in_copy(store, former, successor)

    wait_until(successor, lambda seen: seen["role"] == "following")
    time.sleep(0.5)
    assert "copies all data" not in former.log()
    assert state(successor)["copies"] == "1" and successor.call("GET", "precious") == b"1"


def test_the_failure_of_a_replaced_applier_does_not_disturb_its_successor(start, store, archive):
    source = start("apus", *archive.options)
    for batch in range(20):
        source.call("MSET", *(word for number in range(5000) for word in (f"{batch}:{number}", 1)))
    archive.catch_up()
    source.stop()
    store.paths.clear()
    store.outage = "error"
    with store.bases:
        former, successor = standby_with_replica(start, archive)
        wait_until(former, lambda seen: seen.get("status") == "err")
        store.outage = ""
        fail_over_in_copy(store, former, successor)
        former.pause()
    successor.wait_for_log("copies all data", 60)
    former.resume()

    wait_until(successor, lambda seen: seen["role"] == "following")
    time.sleep(1)
    assert state(successor)["copies"] == "1" and "does not serve slot 0" not in former.log()


def test_wrong_keys_are_named_and_read_again(start, archive):
    keys = archive.folder / "keys"
    good = keys.read_text()
    keys.write_text(good.replace("for", "not"))
    node = start("apus", *archive.options)

    wait_for(lambda: "SignatureDoesNotMatch" in status(node).get("archive_error", ""), 20)
    keys.write_text(good)
    archive.catch_up()
    assert "a-secret" not in node.log()


def test_a_list_has_several_pages(start, store, archive):
    others = f"http://127.0.0.1:{store.target_port}/backups/{archive.folder.name}/a%20b%26%C3%A9/log/00-[1-1100]"
    subprocess.run(
        [
            "curl",
            "-fsZ",
            "--noproxy",
            "*",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "-u",
            ":".join(KEYS),
            "-XPUT",
            "-d",
            "",
            others,
        ],
        check=True,
    )
    start("apus", *archive.options).call("SET", "n", 1)
    archive.catch_up()

    assert archive.restore(start("apus")).call("GET", "n") == b"1"
    assert any("continuation-token" in path for path in store.paths)
