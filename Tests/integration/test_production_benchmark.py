"""The instruments of `./bench production` tell the truth. The expected replies of its loads are checked with Redis."""

import pathlib
import sys
import time

import pytest

from nodes import free_port
from wire import Wire, command

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "bench"))

import production
from deployments import QUEUE_DATABASE, replicated_redis
from exchanges import OK, Exchange
from production_loads import Target
from production_requests import filling
from relays import Relays

pytestmark = pytest.mark.apus_only

SET = Exchange(command("SET", "key", "value"), OK)


@pytest.mark.parametrize(
    ("exchange", "received", "is_complete"),
    [
        (SET, b"+O", False),
        (SET, b"+OK\r\n", True),
        (SET.with_wait(), b"+OK\r\n", False),
        (SET.with_wait(), b"+OK\r\n:1\r\n", True),
        (SET.with_wait(), b"+OK\r\n:2\r\n", True),
    ],
)
def test_an_exchange_ends_with_the_last_byte_of_its_reply(exchange, received, is_complete):
    assert exchange.is_answered_by(received) == is_complete


@pytest.mark.parametrize(
    ("exchange", "received"), [(SET, b"-OOM"), (SET, b"+OK\r\n+OK\r\n"), (SET.with_wait(), b"+OK\r\n:0\r\n")]
)
def test_an_unexpected_reply_ends_the_benchmark(exchange, received):
    with pytest.raises(RuntimeError, match="instead of"):
        exchange.is_answered_by(received)


def test_a_ratio_is_the_median_of_those_of_the_rounds():
    rounds = [(1200, 100), (30, 10), (40, 20)]

    assert production.compared(rounds) == ["40", "20", "", "3.0", ""]


def test_a_relay_delays_bytes_and_keeps_their_order_when_the_delay_ends(start):
    node, port = start("redis"), free_port()
    with Relays({port: node.port}, round_trip_seconds=0.4) as relays, Wire(("127.0.0.1", port)) as wire:
        began = time.monotonic()
        assert wire.call("PING") == "PONG"
        assert time.monotonic() - began >= 0.4

        wire.send(command("ECHO", "first"))
        time.sleep(0.05)
        relays.set_round_trip(0)
        assert [wire.call("ECHO", "second"), wire.read()] == [b"first", b"second"]


@pytest.mark.not_in_sample
def test_each_load_gets_its_expected_replies_from_redis(tmp_path):
    with replicated_redis(tmp_path) as servers:
        redis = Target(servers, waits=True)
        redis.send(list(filling()))

        costs = [load.run(redis, scale=0.01) for load in production.CPU_LOADS.values()]

    assert all(cost.operation_count and cost.seconds and cost.cpu_seconds for cost in costs)


@pytest.mark.not_in_sample
def test_each_queue_uses_its_database_and_waits_for_a_replica_only_on_request(tmp_path):
    with replicated_redis(tmp_path, copy_count=2) as servers:
        primary = servers.shards[0][0]
        for jobs in production.QUEUES.values():
            for waits in True, False:
                primary.call("CONFIG", "RESETSTAT")

                assert jobs.rate(Target(servers.in_database(QUEUE_DATABASE), waits), scale=10 / jobs.job_count) > 0

                calls = primary.section("commandstats").get("cmdstat_wait", "calls=0").split(",")[0]
                count = int(calls.removeprefix("calls="))
                assert count >= 20 if waits else count == 0
                assert list(primary.section("keyspace")) == [f"db{QUEUE_DATABASE}"]
