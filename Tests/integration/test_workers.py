"""Several workers serve many clients: no reply is lost or out of order, and no client waits endlessly."""

import random
import threading
import time

import pytest

from stopwatch import Stopwatch
from wire import command, wait_for

SECONDS = 4
COUNTERS = 50


def count(node, seed, end, totals, wrong):
    """Increments counters in all partitions, in pipelines of different lengths. The replies for each counter must
    increase.
    """
    generator, total = random.Random(seed), 0
    with node.wire() as wire:
        while time.time() < end:
            names = [generator.randrange(COUNTERS) for _ in range(generator.choice([1, 1, 2, 7, 40, 300]))]
            commands = [["INCR", f"counter:{name}"] for name in names]
            if generator.random() < 0.1:
                commands.insert(generator.randrange(len(commands)), ["ECHO", str(seed)])
            replies = wire.pipeline(commands)
            seen = {}
            for words, reply in zip(commands, replies):
                if words[0] == "ECHO":
                    if reply != str(seed).encode():
                        wrong.append((words, reply))
                elif not isinstance(reply, int) or reply <= seen.get(words[1], 0):
                    wrong.append((words, reply))
                else:
                    seen[words[1]] = reply
                    total += 1
    totals.append(total)


def disturb(node, seed, end, totals, wrong):
    """Runs commands for all partitions, waits for keys, and queues transactions for several partitions."""
    generator = random.Random(seed)
    with node.wire() as wire:
        while time.time() < end:
            one, two = f"k{generator.randrange(9)}", f"k{generator.randrange(9)}"
            replies = wire.pipeline(generator.choice([
                [["MSET", one, "1", two, "2"], ["MGET", one, two]],
                [["CLIENT", "LIST"], ["DBSIZE"]],
                [["MULTI"], ["INCR", "counter:0"], ["DECR", "counter:0"], ["SET", two, "x"], ["EXEC"]],
                [["CONFIG", "SET", "maxmemory-samples", "5"]],
                [["LPUSH", f"{{{one}}}list", "a"], ["BLPOP", f"{{{one}}}list", f"{{{two}}}list", "1"]],
                [["BLPOP", "nothing:1", "nothing:2", "0.01"]],
                [["WATCH", one], ["SET", two, "y"], ["UNWATCH"]],
                [["KEYS", "counter:*"], ["SCAN", "0"]],
            ]))
            if any(type(reply).__name__ == "Error" for reply in replies):
                wrong.append(replies)


@pytest.mark.parametrize("count_of_workers", [2, 4])
def test_increments_of_many_clients_are_all_counted(start, count_of_workers):
    node = start("apus", workers=count_of_workers)
    end, totals, wrong = time.time() + SECONDS, [], []
    threads = [threading.Thread(target=count, args=(node, seed, end, totals, wrong)) for seed in range(8)]
    threads += [threading.Thread(target=disturb, args=(node, seed, end, totals, wrong)) for seed in range(100, 103)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(SECONDS + 30)
    assert not any(thread.is_alive() for thread in threads), "a client still waits"
    assert wrong == []
    assert len(totals) == 8
    with node.wire() as wire:
        values = wire.pipeline([["GET", f"counter:{name}"] for name in range(COUNTERS)])
    assert sum(int(value) for value in values) == sum(totals)


def test_one_client_can_use_all_partitions_while_the_other_workers_sleep(start):
    node = start("apus", workers=4)
    with node.wire() as wire:
        for turn in range(50):
            names = [f"key:{turn}:{n}" for n in range(40)]
            replies = wire.pipeline([[*w, n] if w[0] != "SET" else ["SET", n, n] for n in names for w in (["SET"], ["GET"], ["SORT"], ["DEL"])])
            assert replies[1::4] == [name.encode() for name in names]
            assert all("WRONGTYPE" in reply for reply in replies[2::4])
            assert replies[3::4] == [1] * 40
            time.sleep(0.002)
    calls = node.call("INFO", "commandstats").decode()
    for name in ("set", "get", "sort", "del"):
        assert f"cmdstat_{name}:calls=2000," in calls


def test_cluster_reset_fails_if_a_key_was_written_just_before(start):
    node = start("apus", workers=2, cluster=True)
    node.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_for(lambda: b"cluster_state:ok" in node.call("CLUSTER", "INFO"), what="the cluster state is ok")
    with node.wire() as wire:
        for number in range(40):
            for key in ("a", "b"):  # One key is in an even slot, and one in an odd slot.
                replies = wire.pipeline([["SET", key, "x"], ["CLUSTER", "RESET"], ["DEL", key]])
                assert replies[0] == "OK" and "can't be called with master nodes containing keys" in replies[1], (number, replies)


def wires(node, count):
    """Opens connections, which are assigned to the workers in turn."""
    return [node.wire() for _ in range(count)]


@pytest.mark.parametrize("command_line", [["CLIENT", "LIST"], ["CONFIG", "SET", "hz", "10"], ["SLOWLOG", "LEN"]])
def test_a_client_that_stops_sending_gets_replies_from_other_workers(start, command_line):
    node = start("apus", workers=4)
    for _ in range(20):
        with node.wire() as wire:
            wire.send(command(*command_line) + command("SET", "k", "v"))
            wire.finish()
            wire.read()
            assert wire.read() == "OK"


def test_a_postponed_command_runs_even_if_its_client_has_disconnected(start):
    node = start("apus", "--enable-debug-command", "yes", workers=2)
    slow, other, third, fourth = wires(node, 4)
    other.call("PING")
    slow.send(command("DEBUG", "SLEEP", "0.3"))
    time.sleep(0.1)
    for number, wire in enumerate((other, fourth)):
        wire.send(command("SET", f"k{number}", "v"))
        wire.finish()
        wire.close()
    assert slow.read() == "OK"
    wait_for(lambda: third.call("MGET", "k0", "k1") == [b"v", b"v"], seconds=3, what="both commands have run")


def test_keys_expire_in_all_partitions_while_a_client_waits_for_keys(start):
    node = start("apus", workers=2)
    waiting, other = wires(node, 2)
    waiting.send(command("BLPOP", *(f"list{number}" for number in range(100)), "0"))
    wait_for(lambda: b"blocked_clients:1" in other.call("INFO", "clients"), what="the client waits")
    other.pipeline([["SET", f"key{number}", "v", "PX", "50"] for number in range(1000)])
    wait_for(lambda: other.call("DBSIZE") == 0, seconds=5, what="all keys have expired")


def test_all_workers_have_the_same_configuration_after_concurrent_changes(start):
    node = start("apus", workers=4)
    clients = wires(node, 4)
    for turn in range(1, 300):
        for number, client in enumerate(clients):
            client.send(command("CONFIG", "SET", "maxmemory-samples", 4 * turn % 60 + number + 1))
        assert [client.read() for client in clients] == ["OK"] * 4
        values = {client.call("CONFIG", "GET", "maxmemory-samples")[1] for client in clients}
        assert len(values) == 1, f"turn {turn}: {values}"


def test_a_monitor_gets_commands_without_keys_at_once(start):
    node = start("apus", workers=4)
    monitor, _, other, _ = wires(node, 4)
    assert monitor.call("MONITOR") == "OK"
    delays = []
    for _ in range(20):
        time.sleep(0.005)
        with Stopwatch(node) as watch:
            other.call("PING")
            assert "PING" in monitor.read()
        delays.append(watch.own)
    assert sorted(delays)[10] < 0.02, delays


def test_clients_are_served_in_the_order_in_which_info_has_shown_them_as_blocked(start):
    """INFO locks all partitions. A command that finds its partition locked must not count as blocked yet."""
    node = start("apus", workers=2)
    with node.wire() as admin:
        def wait_for_blocked(count):
            wait_for(lambda: f"blocked_clients:{count}\r".encode() in admin.call("INFO", "clients"), every=0)

        for _ in range(300):
            with node.wire() as first, node.wire() as second:
                first.send(command("BRPOPLPUSH", "source", "first", 0))
                wait_for_blocked(1)
                second.send(command("BRPOPLPUSH", "source", "second", 0))
                wait_for_blocked(2)
                admin.call("LPUSH", "source", "a")
                assert first.read() == b"a"
                admin.call("LPUSH", "source", "b")
                assert second.read() == b"b"


@pytest.mark.apus_only
@pytest.mark.parametrize("name, warns", [("shards", True), ("io-threads", False)])
def test_the_old_directive_sets_the_number_of_workers_with_a_warning(start, name, warns):
    node = start("apus", f"--{name}", 3)

    assert node.call("CONFIG", "GET", "io-threads") == [b"io-threads", b"3"]
    assert "workers=3" in node.log()
    assert ("'shards' is now called 'io-threads'" in node.log()) == warns


def test_a_worker_serves_others_while_a_client_waits_for_a_partition(start):
    node = start("apus", workers=2)
    slow, waiting, _, other = wires(node, 4)
    assert waiting.call("PING") == other.call("PING") == "PONG"
    slow.send(command("EVAL", "while true do end", 0))  # It keeps all partitions for five seconds before BUSY begins.

    def is_set_aside():
        waiting.send(command("EXISTS", "k"))
        return waiting.is_quiet(0.1) or waiting.read()

    wait_for(is_set_aside, what="the script has the partitions")

    assert other.call("PING") == "PONG" and waiting.is_quiet(0.05)
