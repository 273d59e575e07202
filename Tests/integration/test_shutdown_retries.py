"""A node that cannot exit after SIGTERM goes on, and exits as soon as it can save."""

import signal

import pytest

from gateways import is_error

pytestmark = pytest.mark.apus_only

FAILURE = "Errors trying to shut down"


def test_a_signal_outlasts_the_first_append_only_file(start, workers):
    node = start("apus", workers=workers)
    assert node.call("MSET", *(word for number in range(100) for word in (number, number))) == "OK"
    assert node.call("CONFIG", "SET", "rdb-key-save-delay", 500_000, "appendonly", "yes") == "OK"

    node.process.send_signal(signal.SIGTERM)
    node.wait_for_log(FAILURE)
    assert node.call("CONFIG", "SET", "rdb-key-save-delay", 0) == "OK"

    assert node.wait() == 0
    node.options += ["--appendonly", "yes"]
    assert node.start().call("MGET", *range(100)) == [b"%d" % number for number in range(100)]


@pytest.fixture
def unsaved(start, workers):
    """A node whose shutdown has failed, because a folder has the name of its file."""
    node = start("apus", "--save", "3600 1", workers=workers)
    (node.folder / "dump.rdb").mkdir()
    node.process.send_signal(signal.SIGTERM)
    node.wait_for_log(FAILURE)
    assert node.call("SET", "key", "late") == "OK"
    return node


def test_a_signal_outlasts_a_failed_save(unsaved):
    (unsaved.folder / "dump.rdb").rmdir()

    assert unsaved.wait() == 0
    assert unsaved.start().call("GET", "key") == b"late"


def test_shutdown_abort_ends_the_attempts(unsaved):
    assert unsaved.call("SHUTDOWN", "ABORT") == "OK"

    assert is_error(unsaved.call("SHUTDOWN", "ABORT"), "ERR No shutdown in progress")
