"""HOTKEYS START, STOP, GET and RESET, compared with Redis 8.8."""

import pytest

import differential
from wire import Error, wait_for

pytestmark = pytest.mark.apus_only
TIMES = (b"-us", b"-ms")
LOAD = [
    ["SET", "large", "x" * 1000],
    *[["GET", "large"]] * 3,
    ["MGET", "a", "b", "a"],
    ["PING"],
    ["EVAL", "return redis.call('get', 'c')", 1, "c"],
]


def report(node):
    """Returns the fields of the profile in their order."""
    (fields,) = node.call("HOTKEYS", "GET")
    return dict(zip(fields[::2], fields[1::2], strict=True))


def without_times(fields):
    return [(name, None if name.endswith(TIMES) else value) for name, value in fields.items()]


def profile(node, options, commands):
    with node.wire() as wire:
        assert wire.pipeline([["HOTKEYS", "START", *options.split()], *commands, ["HOTKEYS", "STOP"]])[-1] == "OK"
    return report(node)


@pytest.mark.parametrize("version", [2, 3])
def test_errors_and_states_are_those_of_redis(start, workers, version):
    pair = start("apus", "--compatible-version", "8.8", workers=workers), start("redis8")
    refused = [
        "",
        "CPU",
        "METRICS 0",
        "METRICS 3 CPU",
        "METRICS x",
        "METRICS 2 CPU",
        "METRICS 2 CPU cpu",
        "METRICS 2 NET NET",
        "METRICS 1 x",
        *(
            f"METRICS 1 CPU {option}"
            for option in (
                "COUNT",
                "COUNT 0",
                "COUNT 65",
                "DURATION 0",
                "DURATION 9223372036854775807",
                "SAMPLE 0",
                "SAMPLE 2147483648",
                "SLOTS 1 1",
                "x 1",
            )
        ),
    ]
    states = [
        "GET",
        "STOP",
        "RESET",
        "START METRICS 2 CPU x",
        "START METRICS 1 NET",
        "RESET",
        "STOP",
        "STOP",
        "RESET",
        "GET",
    ]

    differential.assert_same_replies(
        pair, [f"HOTKEYS {line}" for line in [*(f"START {line}" for line in refused), *states]], version
    )


@pytest.mark.parametrize("options", ["METRICS 2 CPU NET", "METRICS 1 NET COUNT 2", "METRICS 1 CPU"])
def test_fields_and_bytes_are_those_of_redis(start, workers, options):
    ours, theirs = (profile(node, options, LOAD) for node in (start("apus", workers=workers), start("redis8")))
    if b"total-net-bytes" in theirs:  # Redis leaves out the remainder when it divides the bytes among several keys.
        assert 0 <= ours.pop(b"total-net-bytes") - theirs.pop(b"total-net-bytes") < 3

    assert without_times(ours) == without_times(theirs)


def test_slots_are_chosen_as_in_redis(start, workers):
    pair = start("apus", cluster=True, workers=workers), start("redis8", cluster=True)
    for node in pair:
        node.call("CONFIG", "SET", "cluster-require-full-coverage", "no")
        node.call("CLUSTER", "ADDSLOTSRANGE", 0, 16000)
        wait_for(lambda node=node: b"cluster_state:ok" in node.call("CLUSTER", "INFO"))
    refused = ["0", "16385", "2 1", "1 x", "1 16384", "1 16001", "2 1 1", "1 1 SLOTS 1 2"]
    differential.assert_same_replies(pair, [f"HOTKEYS START METRICS 1 NET SLOTS {line}" for line in refused])

    for options in "METRICS 1 NET", "METRICS 1 NET SLOTS 3 15495 2 1":  # The key `a` has the slot 15495.
        ours, theirs = (profile(node, options, [["SET", "a", 1], ["SET", "b", 22]]) for node in pair)
        assert without_times(ours) == without_times(theirs)
    ours, theirs = (profile(node, "METRICS 1 NET SLOTS 1 1 SAMPLE 2", []) for node in pair)
    assert without_times(ours) == without_times(theirs)


def test_costly_keys_of_all_clients_are_found_among_many(start, workers):
    node = start("apus", workers=workers)
    node.call("RPUSH", "slow", *range(10_000))
    # As in Redis, the time of a command includes that in which its thread waits for a core. A busy machine can add
    # a tenth of a second to any GET, so the slow key must take much longer.
    spin = ["EVAL", "local start = os.clock() repeat until os.clock() > start + 0.2", 1, "slow"]
    node.call("HOTKEYS", "START", "METRICS", 2, "CPU", "NET", "COUNT", 2)
    for client in range(4):
        with node.wire() as wire:
            wire.pipeline([["GET", f"key:{client}:{number}" if number % 50 else "often"] for number in range(2000)])
            wire.pipeline([["MULTI"], *[["LRANGE", "slow", 0, -1]] * 3, spin, ["EXEC"]])
    found = report(node)

    assert found[b"by-net-bytes"][::2] == [b"slow", b"often"]
    assert found[b"by-cpu-time-us"][0] == b"slow"


def test_a_sample_has_its_share_of_the_commands(start, workers):
    found = profile(start("apus", workers=workers), "METRICS 1 NET SAMPLE 4", [["GET", "a"]] * 4000)

    assert found[b"by-net-bytes"][1] == pytest.approx(found[b"net-bytes-all-commands-all-slots"] / 4, rel=0.2)


def test_a_profile_ends_after_its_duration(start, workers):
    node = start("apus", workers=workers)
    node.call("HOTKEYS", "START", "METRICS", 1, "NET", "DURATION", 1)
    wait_for(lambda: b"hotkeys-tracking-active:0" in node.call("INFO", "hotkeys"))
    node.call("GET", "late")

    assert (report(node)[b"collection-duration-ms"], report(node)[b"by-net-bytes"]) == (1000, [])
    assert not isinstance(node.call("HOTKEYS", "RESET"), Error)
    assert node.call("HOTKEYS", "GET") == []  # Without a profile, the default mode replies as Valkey.
