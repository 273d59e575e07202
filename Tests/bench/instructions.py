"""Counts instructions, allocations and reference counting per command with callgrind.

The cost of a command is the difference between two intervals of a running server, one with commands and one without.
Commands are sent in batches of 32 over one connection. The counts of Apus depend neither on other processes nor on
chance, because they leave out the start, the end and `TIMED_FUNCTIONS`, and its hash tables get a fixed seed.

    instructions.py [--collections] [--profile] [SERVER ...]

A server is a kind (apus, redis, valkey) or a command line.
"""

import argparse
import collections
import dataclasses
import fnmatch
import pathlib
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "integration"))

from nodes import commands_of, free_port
from wire import wait_for

KEYS = 500
BATCH = 32
BATCHES = 1000
WARMING_BATCHES = 40
DEADLINE = 180

ALLOCATOR = re.compile(r"^(je_)?(malloc|calloc|realloc|mallocx|rallocx|aligned_alloc|posix_memalign)$")
REFERENCES = re.compile(r"^swift_(bridgeObject)?(retain|release)(_n)?$|^swift_(begin|end)Access$")

#: The functions of Apus whose work grows with the duration of a run, with the patterns of their symbols.
TIMED_FUNCTIONS = {
    "Worker.tick": "*ApusServer6WorkerC4tick*",
    # It sets the time of a partition. If that is more than 2 ms old, it also reads the clock, with a retain and a
    # release. So each wait for a CPU would add two references for each partition that the next commands use.
    "Keyspace.move(to:)": "*ApusKeyspace0B0C4move*",
}
#: With a random seed, a key sometimes lies in a chained bucket, and each lookup of it takes up to 70 more instructions.
APUS_OPTIONS = ["--hash-seed", "instructions", "--hz", "1", "--enable-debug-command", "local"]
#: Callgrind toggles its counting at each timed function, so it would count one that another calls. Paused ticks call none.
PAUSE_TICKS = ["DEBUG", "PAUSE-CRON", "1"]
#: Valgrind runs one thread at a time, so a thread that meets a lock of jemalloc always spins to the end.
WITHOUT_PURGING_THREAD = ["--jemalloc-bg-thread", "no"]
#: This request ends an interval. Each server then calls this function, at which callgrind writes and resets its counts.
MARK, MARK_FUNCTION = ["INFO", "cpu"], "*getrusage*"


@dataclasses.dataclass(frozen=True)
class Command:
    name: str
    #: A function that returns the arguments of the n-th request.
    words: "collections.abc.Callable[[int], list[str]]"
    #: The number of lines in the reply; a mean if requests alternate.
    lines: float
    #: Requests that prepare the keys of the command. Each has a reply of one line.
    setup: tuple = ()
    #: The seconds for which the client rests after each batch.
    pause: float = 0


def key(number, kind="key"):
    return f"{kind}:{number % KEYS:0{15 - len(kind)}}"


COMMANDS = [
    Command("SET", lambda number: ["SET", key(number), "abc"], 1),
    Command("GET", lambda number: ["GET", key(number)], 2),
    Command("INCR", lambda number: ["INCR", key(number, "counter")], 1),
    Command("MGET of 10", lambda number: ["MGET", *(key(number + index) for index in range(10))], 21),
]


def member(number):
    return f"member:{number:09}"


def filled(name, key, count, *, of=lambda number: [member(number)]):
    """Returns a request that fills a collection."""
    return [name, key, *(word for number in range(count) for word in of(number))]


def scored(number):
    return [str(number), member(number)]


def valued(number):
    return [member(number), "abc"]


#: Commands on small and large collections. Pairs such as RPUSH/LPOP alternate, so that the collection does not grow.
COLLECTIONS = [
    Command("LINDEX of 10", lambda n: ["LINDEX", "list:10", str(n % 10)], 2, (filled("RPUSH", "list:10", 10),)),
    Command("LINDEX of 10,000", lambda n: ["LINDEX", "list", str(n * 7919 % 10_000)], 2, (filled("RPUSH", "list", 10_000),)),
    Command("LRANGE of 100", lambda n: ["LRANGE", "list:100", "0", "-1"], 201, (filled("RPUSH", "list:100", 100),)),
    Command("LMOVE, 100", lambda n: ["LMOVE", "ring", "ring", "LEFT", "RIGHT"], 2, (filled("RPUSH", "ring", 100),)),
    Command("RPUSH/LPOP, 100", lambda n: (["RPUSH", "queue", member(n)], ["LPOP", "queue"])[n % 2], 1.5, (filled("RPUSH", "queue", 100),)),
    Command("SORT of 100 numbers", lambda n: ["SORT", "numbers"], 201, (["RPUSH", "numbers", *(str(n * 7919 % 1000) for n in range(100))],)),
    Command("SISMEMBER of 10", lambda n: ["SISMEMBER", "set:10", member(n % 10)], 1, (filled("SADD", "set:10", 10),)),
    Command("SADD of 10, there", lambda n: ["SADD", "set:10", member(n % 10)], 1),
    Command("SISMEMBER of 10,000", lambda n: ["SISMEMBER", "set", member(n * 7919 % 10_000)], 1, (filled("SADD", "set", 10_000),)),
    Command("SADD/SREM, 10,000", lambda n: [("SADD", "SREM")[n % 2], "set", member(10_000 + n // 2)], 1),
    Command("SINTER of 10 and 10,000", lambda n: ["SINTER", "set:10", "set"], 21),
    Command("ZADD of 10", lambda n: ["ZADD", "zset:10", str(n), member(n % 10)], 1, (filled("ZADD", "zset:10", 10, of=scored),)),
    Command("ZADD of 10,000", lambda n: ["ZADD", "zset", str(n * 7919 % 10_000), member(n % 10_000)], 1, (filled("ZADD", "zset", 10_000, of=scored),)),
    Command("ZSCORE of 10,000", lambda n: ["ZSCORE", "zset", member(n * 7919 % 10_000)], 2),
    Command("ZRANGE of 10 in 10,000", lambda n: ["ZRANGE", "zset", *map(str, (n * 7919 % 9000, n * 7919 % 9000 + 9))], 21),
    Command("HSET of 10", lambda n: ["HSET", "hash:10", member(n % 10), "abc"], 1, (filled("HSET", "hash:10", 10, of=valued),)),
    Command("HGET of 10", lambda n: ["HGET", "hash:10", member(n % 10)], 2),
    Command("HGETALL of 10", lambda n: ["HGETALL", "hash:10"], 41),
    Command("HSET of 10,000", lambda n: ["HSET", "hash", member(n * 7919 % 10_000), "abc"], 1, (filled("HSET", "hash", 10_000, of=valued),)),
    Command("HGET of 10,000", lambda n: ["HGET", "hash", member(n * 7919 % 10_000)], 2),
    Command("XADD, 10,000", lambda n: ["XADD", "stream", "MAXLEN", "~", "10000", "*", "field", "abc"], 2, tuple([["XTRIM", "stream", "MAXLEN", "0"]])),
    Command("PFADD", lambda n: ["PFADD", "sketch", member(n % 10_000)], 1, (filled("PFADD", "sketch", 10_000),)),
    Command("PFADD, sparse", lambda n: ["PFADD", "sparse", member(n % 100)], 1, (filled("PFADD", "sparse", 100),)),
    Command("PFCOUNT", lambda n: ["PFCOUNT", "sketch"], 1),
]


@dataclasses.dataclass
class Counts:
    """The counts of an interval or of a command. They may be fractions if they are means."""

    instructions: float
    allocations: float
    references: float
    #: Instructions by function, without those of called functions.
    functions: dict


def is_possible():
    return bool(shutil.which("valgrind") and shutil.which("strip"))


def measure(command_line, commands=COMMANDS):
    """Returns the counts per command of a server, by the command's name."""
    program = pathlib.Path(shutil.which(command_line[0]))
    with tempfile.TemporaryDirectory() as folder:
        folder = pathlib.Path(folder)
        # Valgrind cannot read all debug information of Swift.
        stripped = folder / program.name
        subprocess.run(["strip", "-g", "-o", stripped, program], check=True)
        line = [str(stripped), *command_line[1:]]
        if is_apus(line):
            check_timed_functions(stripped)
        return run(line, folder, commands)


def is_apus(line):
    return "apus" in pathlib.Path(line[0]).name


def check_timed_functions(program):
    """Callgrind ignores a pattern that matches nothing, so a renamed function would be counted again unnoticed."""
    symbols = subprocess.run(["nm", "--just-symbols", program], capture_output=True, text=True, check=True).stdout.split()
    for name, pattern in TIMED_FUNCTIONS.items():
        if not fnmatch.filter(symbols, pattern):
            raise RuntimeError(f"no symbol of the server matches {pattern}. If {name} has moved, change TIMED_FUNCTIONS")


def per_command(counts, base):
    count = BATCH * BATCHES
    functions = {name: (cost - base.functions.get(name, 0)) / count for name, cost in counts.functions.items()}
    return Counts(
        (counts.instructions - base.instructions) / count,
        (counts.allocations - base.allocations) / count,
        (counts.references - base.references) / count,
        functions,
    )


def run(line, folder, commands):
    """Starts a server, warms it up with all commands, and returns the counts of each by its name."""
    out = folder / "callgrind.out"
    port = free_port()
    options = ["--port", str(port), "--save", "", "--appendonly", "no", "--dir", str(folder), *WITHOUT_PURGING_THREAD]
    options += ["--slowlog-log-slower-than", "10000000"]  # On a busy machine, commands would be logged as slow.
    valgrind = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={out}", f"--dump-before={MARK_FUNCTION}"]
    valgrind += ["--dump-instr=yes", "--dump-line=no", "--compress-pos=no"]
    if is_apus(line):
        options += APUS_OPTIONS
        valgrind += [*(f"--toggle-collect={pattern}" for pattern in TIMED_FUNCTIONS.values()), "--collect-atstart=yes"]
    log = folder / "server.log"
    with log.open("w") as output:
        process = subprocess.Popen(valgrind + line + options, stdout=output, stderr=subprocess.DEVNULL)
    try:
        wait_for(lambda: "Ready to accept" in log.read_text(), seconds=DEADLINE, what="the server has loaded its data")
        with connect(port, process) as connection:
            if is_apus(line):
                exchange(connection, [PAUSE_TICKS], 1)
            for each in commands:
                for request in each.setup:
                    exchange(connection, [request], 1)
                send(connection, each, WARMING_BATCHES)
            # The first interval has the start, and the second one the rest of the first INFO.
            *_, base = [end_interval(connection, out) for _ in range(3)]
            counts = {}
            for each in commands:
                send(connection, each, BATCHES)
                counts[each.name] = per_command(end_interval(connection, out), base)
            return counts
    finally:
        process.kill()
        process.wait()


def end_interval(connection, out):
    """Returns the counts since the last call."""
    connection.sendall(encoded(MARK).encode())
    with connection.makefile("rb") as reply:
        reply.read(int(reply.readline()[1:]) + 2)
    dumps = list(out.parent.glob(f"{out.name}.*"))
    if not dumps:
        raise RuntimeError(f"the server has not called {MARK_FUNCTION} for {' '.join(MARK)}")
    counts = read_counts("".join(dump.read_text(errors="replace") for dump in dumps))
    for dump in dumps:
        dump.unlink()
    return counts


def connect(port, process):
    def attempt():
        if process.poll() is not None:
            raise RuntimeError(f"the server ended with code {process.returncode} instead of starting under valgrind")
        try:
            return socket.create_connection(("127.0.0.1", port), timeout=DEADLINE)
        except OSError:
            return None

    return wait_for(attempt, seconds=DEADLINE, what="the server listens under valgrind")


def send(connection, command, batches):
    for batch in range(batches):
        requests = [command.words(batch * BATCH + index) for index in range(BATCH)]
        exchange(connection, requests, BATCH * command.lines)
        time.sleep(command.pause)


def exchange(connection, requests, lines):
    """Sends requests, and reads `lines` lines of replies. Raises an exception if it sees an error reply."""
    connection.sendall("".join(map(encoded, requests)).encode())
    while lines:
        received = connection.recv(1 << 16)
        if not received:
            raise RuntimeError("the server hung up")
        if received.startswith(b"-") or b"\n-ERR" in received:
            raise RuntimeError(f"{requests[0][0]}: {received[:100]!r}")
        lines -= received.count(b"\n")


def encoded(words):
    return f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)


def read_counts(text):
    """Reads the format of callgrind: `fn=` starts a function, and lines with an address and a cost follow. The line
    after `calls=` has the cost of the called function.
    """
    names, costs = {}, collections.defaultdict(collections.Counter)
    entries, function, called, is_called = collections.defaultdict(set), "", "", False
    for line in text.splitlines():
        if match := re.match(r"(c?fn)=\((\d+)\)(?: (.*))?", line):
            kind, number, name = match.groups()
            if name:
                names[number] = name.removesuffix("'2")
            if kind == "fn":
                function = names[number]
            else:
                called = names[number]
        elif line.startswith("calls="):
            entries[called].add(int(line.split()[1], 16))
        elif not is_called and (match := re.match(r"0x(\w+) (\d+)$", line)):
            costs[function][int(match[1], 16)] += int(match[2])
        is_called = line.startswith("calls=")
    functions = {name: by_address.total() for name, by_address in costs.items()}
    # The first instruction of a function runs once per call. The numbers after `calls=` would include the periodic work.
    calls = {name: sum(costs[name][address] for address in addresses) for name, addresses in entries.items()}
    return Counts(
        sum(functions.values()),
        sum(count for name, count in calls.items() if ALLOCATOR.match(name)),
        sum(count for name, count in calls.items() if REFERENCES.match(name)),
        functions,
    )


def show_profile(counts):
    rows = sorted(counts.functions.items(), key=lambda item: -item[1])[:30]
    names = [name for name, _ in rows]
    if shutil.which("swift"):
        names = subprocess.run(
            ["swift", "demangle", "--compact", "--simplified"], input="\n".join(names), capture_output=True, text=True
        ).stdout.splitlines()
    for name, (_, cost) in zip(names, rows):
        if cost >= 1:
            print(f"    {cost:8.1f}  {name[:150]}")


def main():
    parser = argparse.ArgumentParser(description="Instructions per command, counted by callgrind.")
    parser.add_argument("--profile", action="store_true", help="also by function")
    parser.add_argument("--collections", action="store_true", help="commands on lists, sets, sorted sets, hashes and streams")
    parser.add_argument("server", nargs="*", help="apus, redis, valkey, or a command line")
    options = parser.parse_args()
    if not is_possible():
        sys.exit("valgrind and strip are needed")
    for name in options.server or ["apus", "redis"]:
        line = commands_of(name) if name in ("apus", "redis", "valkey") else shlex.split(name)
        for command, counts in measure(line, COLLECTIONS if options.collections else COMMANDS).items():
            print(
                f"{name:8} {command:24} {counts.instructions:8.0f} instructions"
                f" {counts.allocations:8.2f} allocations {counts.references:8.2f} retains and releases",
                flush=True,
            )
            if options.profile:
                show_profile(counts)


if __name__ == "__main__":
    main()
