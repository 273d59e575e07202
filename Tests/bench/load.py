"""Load for the benchmark: fills a server with keys, runs redis-benchmark, or sends requests at a fixed rate."""

import contextlib
import dataclasses
import multiprocessing
import selectors
import socket
import subprocess
import time


def key(number):
    """Returns a key of 16 bytes in the format of redis-benchmark."""
    return b"key:%012d" % number


def encode(*arguments):
    return b"*%d\r\n" % len(arguments) + b"".join(b"$%d\r\n%s\r\n" % (len(a), a) for a in arguments)


def fill(port, count, value, expires=False, tag=b""):
    """Sets `count` keys in batches of ten thousand."""
    tail = [b"EX", b"1000000"] if expires else []
    with socket.create_connection(("127.0.0.1", port)) as connection:
        for start in range(0, count, 10_000):
            batch = range(start, min(start + 10_000, count))
            connection.sendall(b"".join(encode(b"SET", tag + key(number), value, *tail) for number in batch))
            expected, received = 5 * len(batch), b""
            while len(received) < expected:
                data = connection.recv(1 << 16)
                if not data or b"-" in data:
                    raise RuntimeError(f"port {port} did not take a key: {data[:200]!r}")
                received += data


def numbered(port, numbers, name, *tail):
    """Runs a command with a reply of one short line on the key of each number, several times as fast as `fill`."""
    request = encode(name, key(0), *tail).replace(b"0" * 12, b"%012d")
    with socket.create_connection(("127.0.0.1", port)) as connection:
        for start in range(0, len(numbers), 2000):
            batch = numbers[start:start + 2000]
            connection.sendall(request * len(batch) % tuple(batch))
            missing = len(batch)
            while missing:
                data = connection.recv(1 << 16)
                if not data or b"-" in data:
                    raise RuntimeError(f"port {port} has refused a command: {data[:200]!r}")
                missing -= data.count(b"\n")


@dataclasses.dataclass(frozen=True)
class ClosedLoop:
    """Commands per second, and the duration of a command in microseconds."""

    rate: float
    p50: float
    p99: float


def closed_loop(port, arguments, requests, clients, pipeline, keyspace):
    """Runs redis-benchmark, and returns its results."""
    command = ["redis-benchmark", "-p", port, "-n", requests, "-c", clients, "-P", pipeline, "-r", keyspace, "--csv"]
    done = subprocess.run(
        [str(part) for part in command] + arguments, capture_output=True, text=True, timeout=600, check=True
    )
    lines = done.stdout.splitlines()
    if len(lines) < 2 or "error" in done.stderr.lower():
        raise RuntimeError(f"redis-benchmark on port {port}: {done.stdout[-500:]}{done.stderr[-500:]}")
    # The first column is the command, which may contain quotes and line breaks. So the columns count from the end.
    row = dict(zip(*(reversed(line.strip('"').split('","')) for line in (lines[0], lines[-1]))))
    return ClosedLoop(float(row["rps"]), float(row["p50_latency_ms"]) * 1000, float(row["p99_latency_ms"]) * 1000)


@contextlib.contextmanager
def repeated(action):
    """Calls `action` again and again until the context ends. It runs in a child process, because a thread would keep
    Python's global lock from the measuring thread.
    """
    context = multiprocessing.get_context("fork")
    is_over = context.Event()

    def repeat():
        while not is_over.is_set():
            action()

    child = context.Process(target=repeat)
    child.start()
    try:
        yield
    finally:
        is_over.set()
        child.join()
    assert child.exitcode == 0, "the repeated action has failed"


@contextlib.contextmanager
def repeating(port, arguments):
    """Repeats a command from one client until the context ends."""
    command = ["redis-benchmark", "-p", str(port), "-n", "1000000", "-c", "1", *arguments]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    time.sleep(0.2)
    try:
        yield
    finally:
        process.kill()
        process.wait()


def fixed_rate(port, rate, seconds, clients, keyspace, words=(b"GET",)):
    """Sends GETs at a fixed rate without waiting for replies, and returns the sorted latencies in seconds.

    - words: a command to send instead of GET: its name and the arguments after the key. All replies must have the
      same size.

    Latency is measured from the scheduled time of a request, which avoids coordinated omission.
    """
    selector = selectors.SelectSelector()  # With epoll, each pause would be rounded up to a millisecond.
    waiting = []
    connections = []
    for _ in range(clients):
        connection = socket.create_connection(("127.0.0.1", port))
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.setblocking(False)
        selector.register(connection, selectors.EVENT_READ, len(connections))
        connections.append(connection)
        waiting.append([])
    requests = [encode(words[0], key(number * 7919 % keyspace), *words[1:]) for number in range(1000)]
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(requests[0])
        reply_length = len(connection.recv(1 << 16))  # All replies have this size.
    partial = [0] * clients
    latencies = []
    total, sent = int(rate * seconds), 0
    started = time.perf_counter()
    while len(latencies) < total:
        now = time.perf_counter() - started
        while sent < total and sent / rate <= now:
            turn = sent % clients
            connections[turn].send(requests[sent % 1000])
            waiting[turn].append(sent / rate)
            sent += 1
        pause = max(0, min(sent / rate - (time.perf_counter() - started), 0.05)) if sent < total else 0.05
        for ready, _ in selector.select(pause):
            data = ready.fileobj.recv(1 << 16)
            if not data:
                raise RuntimeError(f"port {port} closed a connection")
            now = time.perf_counter() - started
            partial[ready.data] += len(data)
            while partial[ready.data] >= reply_length:
                partial[ready.data] -= reply_length
                latencies.append(now - waiting[ready.data].pop(0))
    for connection in connections:
        connection.close()
    return sorted(latencies)
