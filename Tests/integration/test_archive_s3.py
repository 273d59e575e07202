"""An archive in a real S3 server outlasts outages, errors and slow replies."""

import itertools
import os
import subprocess

import pytest

from archives import KEYS, Archive, moment, running_store, status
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
