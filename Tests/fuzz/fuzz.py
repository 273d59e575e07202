"""Sends random calls, payloads, requests and files to a server. Fails if the server crashes, hangs or sends an invalid
reply, or if the real Redis or Valkey refuses a value that the calls have left.

A run consists of episodes. Each starts its own servers, and has its own seed for its random choices. A
failure prints the seed, and the shortest list of calls that was found to cause it. `--seed N --episodes 1` repeats an
episode.
"""

import argparse
import collections
import functools
import os
import pathlib
import random
import resource
import shlex
import shutil
import subprocess
import sys
import tempfile
import time

TESTS = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(TESTS / "integration"))

import connections  # noqa: E402
import data_files  # noqa: E402
import files  # noqa: E402
import grammar  # noqa: E402
import nodes  # noqa: E402
import payloads  # noqa: E402
import peer_loads  # noqa: E402
import values  # noqa: E402
import wire  # noqa: E402

#: Strings are limited to a megabyte, to keep single calls short.
LIMITS = ["--bind", "127.0.0.1", "--proto-max-bulk-len", "1mb", "--maxmemory", "300mb", "--enable-debug-command", "yes"]
LIMITS += ["--script-memory-limit", "8mb"]
#: The kinds of episodes. Consecutive seeds cycle through this list.
KINDS = ("standalone", "configuration", "standalone", "cluster", "standalone", "nodes", "data", "standalone", "scripts")
#: The number of starts with a changed file in an episode.
STARTS = 20
#: The memory in bytes that a server may use to load a changed file of some hundred kilobytes.
MEMORY = 1 << 30
#: The time limit in seconds of the search for fewer calls that cause a failure.
SHRINKING = 60
#: The exceptions that a server causes if it crashes, hangs or sends invalid replies.
ERRORS = (
    OSError, AssertionError, subprocess.TimeoutExpired, wire.Closed, connections.Silent, connections.Malformed,
)


class Failure(Exception):
    """A failure of the server, with the calls that were sent and the numbers of their connections."""

    def __init__(self, reason, node, sent=(), unanswered=(), unchecked=()):
        super().__init__(reason)
        self.node = node
        self.sent = list(sent)
        self.unanswered = list(unanswered)
        self.unchecked = list(unchecked)


class Fuzzer:
    def __init__(self, options, folder):
        self.options = options
        self.folder = folder
        self.historical = payloads.historical()
        self.counts = collections.Counter()
        self.commands = None
        self.deadline = time.monotonic() + options.seconds if options.seconds else float("inf")

    def is_over(self):
        calls = self.options.calls
        return time.monotonic() > self.deadline or (calls is not None and self.counts["calls"] >= calls)

    def episode(self, seed):
        """Runs the episode of a seed. Raises `Failure` if the server fails."""
        source = random.Random(seed)
        kind = self.options.kind or KINDS[seed % len(KINDS)]
        if kind in ("standalone", "cluster"):
            self._calls(source, is_cluster=kind == "cluster")
        elif kind == "scripts":
            self._calls(source, is_cluster=source.random() < 0.3, groups={"scripting", "transactions"})
        elif kind == "data":
            for _ in range(STARTS):
                if self.is_over():
                    return
                self._start_with_data(source)
        else:
            for _ in range(STARTS):
                if self.is_over():
                    return
                self._start_with_file(source, kind)

    def node(self, *options, **keywords):
        """Returns a server with an empty folder that was not started yet."""
        folder = self.folder / "node"
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        bus = ["--cluster-port", nodes.free_port()] if keywords.get("cluster") else []
        self.latest = nodes.Node("apus", folder, *LIMITS, *bus, *options, **keywords)
        return self.latest

    # Calls

    def _calls(self, source, is_cluster, groups=None):
        """Sends random calls. If `groups` are given, most calls belong to them."""
        workers = self.options.workers or source.choice((1, 1, 2, 4))
        node = self.node(workers=workers, cluster=is_cluster)
        node.start()
        sent, checked, unchecked, last_unchecked = [], [], [], collections.deque(maxlen=8)
        try:
            calls = self._grammar(source, node)
            if groups:
                calls.frequent = [command for command in calls.frequent if command.group in groups]
            checked = [connections.Connection(node.address) for _ in range(source.choice((1, 2, 4, 8)))]
            left = source.choice((500, 2000, 10000, 30000))
            while left > 0 and not self.is_over():
                for index, connection in enumerate(checked):
                    pipeline = [calls() for _ in range(source.choice((1, 5, 30, 100)))]
                    sent += ((index, words) for words in pipeline)
                    left -= len(pipeline)
                    connection.begin(pipeline)
                if source.random() < 0.5:
                    unchecked.append(connections.UncheckedConnection(node.address, source, calls))
                    last_unchecked.append(unchecked[-1].sent)
                connections.finish(checked)
                unchecked = [connection for connection in unchecked if not connection.leave_if_due()]
                if node.process.poll() is not None:
                    raise OSError("the process has ended")
            for connection in unchecked:
                connection.leave()
            peer_loads.assert_peers_load(node)
            self._stop(node)
        except ERRORS as error:
            unanswered = [
                (index, connection.calls[connection.answered :][:32])
                for index, connection in enumerate(checked) if not connection.is_done or connection.socket is None
            ]
            raise Failure(str(error), node, sent, unanswered, last_unchecked) from error
        finally:
            self.counts["calls"] += len(sent)
            for connection in checked:
                connection.close()

    def _grammar(self, source, node):
        """Creates the keys, reads the commands of the server, and returns a function that makes random calls."""
        tag = self._tag(node)
        with node.wire() as line:
            self.commands = self.commands or grammar.read_commands(line)
            directives = line.call("CONFIG", "GET", "*")[::2]
            line.pipeline(list(values.fillings(tag)))
            keys = [tag + key for group in values.KEYS.values() for key in group]
            dumps = [dump[:-10] for dump in line.pipeline([["DUMP", key] for key in keys]) if isinstance(dump, bytes)]
        payload = payloads.Payloads(source, self.historical + dumps)
        return grammar.Calls(source, self.commands, directives, payload, node.port, tag)

    def _tag(self, node):
        """Returns the prefix of all keys. A cluster node first gets all slots, and all keys are in one of them."""
        if not node.is_cluster:
            return ""
        node.call("CLUSTER", "ADDSLOTSRANGE", 0, nodes.SLOTS - 1)
        wire.wait_for(lambda: node.call("SET", "{k}", "v") == "OK", what="the cluster accepts writes")
        return "{k}"

    def _stop(self, node):
        """Ends the server, which must exit normally."""
        code = node.stop(seconds=connections.REPLY_TIMEOUT)
        if code != 0:
            raise OSError(f"the process was asked to end, and exited with code {code}")

    # Files

    def _start_with_file(self, source, kind):
        text = files.nodes_file(source) if kind == "nodes" else files.configuration_file(source, self.settings)
        node = self.node(cluster=kind == "nodes")
        if kind == "nodes":
            (node.folder / "nodes.conf").write_bytes(text)
        else:
            (node.folder / "server.conf").write_bytes(text)
            node.options.insert(0, str(node.folder / "server.conf"))
        self.counts["starts"] += 1
        if self._starts(node, text) and kind == "configuration" and source.random() < 0.3:
            # The server must be able to read the files that it writes.
            if node.call("CONFIG", "REWRITE") == "OK":
                node.kill()
                if not self._starts(node, text):
                    raise Failure(f"the server does not start with the file into which CONFIG REWRITE turned {text!r}", node)
        node.kill()

    def _start_with_data(self, source):
        """Starts a server with a changed RDB file or append-only file, and reads and saves what it has loaded."""
        written = source.choice(self.data)
        changed = source.choice(sorted(written))
        text = data_files.change(source, written[changed])
        node = self.node("--appendonly", "no" if changed == "dump.rdb" else "yes")
        for name, content in written.items():
            (node.folder / name).parent.mkdir(exist_ok=True)
            (node.folder / name).write_bytes(text if name == changed else content)
        self.counts["starts"] += 1
        try:
            self._load(node, f"a changed {changed}")
        except Failure as failure:
            kept = tempfile.mkdtemp(prefix="apus-fuzz-data-")
            shutil.copytree(node.folder, kept, dirs_exist_ok=True)
            raise Failure(f"{failure}. Its files are in {kept}", node) from failure
        finally:
            node.kill()

    def _load(self, node, description):
        if not self._starts(node, description, preexec_fn=limit_memory):
            return
        self.counts["loaded"] += 1
        try:
            with node.wire(timeout=connections.REPLY_TIMEOUT) as line:
                line.pipeline([("DUMP", key) for key in line.call("KEYS", "*")])
                assert line.call("SAVE") == "OK", "it cannot save"
            self._stop(node)
        except ERRORS as error:
            raise Failure(f"the server started with {description}, but failed soon after: {error!r}", node) from error

    @functools.cached_property
    def data(self):
        """Files that several servers have written."""
        return data_files.write_files(self.folder / "source")

    def _starts(self, node, text, **limits):
        """Returns whether the server starts. If it does not, it must have printed an error."""
        (node.folder / "output.log").unlink(missing_ok=True)
        node.launch(**limits)
        limit = time.monotonic() + connections.REPLY_TIMEOUT
        while "eady to accept connections" not in node.log():
            code = node.process.poll()
            if code is not None:
                if code < 0 or not node.log().strip():
                    raise Failure(f"the server ended with code {code} when it started with {text!r}", node)
                return False
            if time.monotonic() > limit:
                raise Failure(f"the server does not start with {text!r}", node)
            time.sleep(0.01)
        try:
            for words in (["PING"], ["CONFIG", "GET", "*"], ["CLUSTER", "NODES"], ["SET", "k", "v"], ["INFO", "everything"]):
                node.call(*words)
        except ERRORS as error:
            raise Failure(f"the server started with {text!r}, but failed soon after: {error!r}", node) from error
        return True

    @functools.cached_property
    def settings(self):
        """The names and values of all directives without a configuration file."""
        node = self.node().start()
        reply = node.call("CONFIG", "GET", "*")
        node.kill()
        return list(zip(reply[::2], reply[1::2]))

    # Failures

    def shrink(self, failure):
        """Returns fewer calls that also cause a failure; None if the failure does not occur again."""
        limit = time.monotonic() + SHRINKING

        def fails(sent):
            node = self.node()
            node.options, node.port, node.is_cluster = failure.node.options, failure.node.port, failure.node.is_cluster
            try:
                node.start(env={**os.environ, "SWIFT_BACKTRACE": "enable=no"})
                tag = self._tag(node)
                with node.wire() as line:
                    line.pipeline(list(values.fillings(tag)))
                checked = {}
                start = 0
                while start < len(sent):
                    index, end = sent[start][0], start
                    while end < len(sent) and sent[end][0] == index and end - start < 100:
                        end += 1
                    connection = checked.setdefault(index, connections.Connection(node.address))
                    connection.begin([words for _, words in sent[start:end]])
                    connections.finish([connection])
                    start = end
                time.sleep(0.1)
                return node.process.poll() is not None
            except ERRORS:
                return True
            finally:
                node.kill()

        sent = failure.sent
        if not fails(sent):
            return None
        size = len(sent) // 2
        while size > 0:
            start = 0
            while start < len(sent):
                if time.monotonic() > limit:
                    return sent
                fewer = sent[:start] + sent[start + size :]
                if fewer and fails(fewer):
                    sent = fewer
                else:
                    start += size
            size //= 2
        return sent


def limit_memory():
    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY, MEMORY))


def shown(words):
    """Returns the words of a call as a Python list, which is cut off after 1,000 characters."""
    text = repr([word if isinstance(word, str) else bytes(word) for word in words])
    return text if len(text) < 1000 else f"{text[:1000]}… ({len(text)} characters)"


def report(fuzzer, seed, failure):
    log = failure.node.log()
    failure.node.kill()
    print(f"\nFAILED in the episode of seed {seed}: {failure}")
    print(f"Repeat it with: ./test fuzz --seed {seed} --episodes 1\n")
    lines = log.partition("Registers:")[0].splitlines()
    crashes = [index for index, line in enumerate(lines) if "Fatal error" in line or "crashed" in line]
    first = crashes[0] if crashes else max(0, len(lines) - 10)
    print("The server's log:", *lines[first : first + 30], sep="\n    ")
    for index, calls in failure.unanswered:
        print(f"Connection {index} has no answer to:", *map(shown, calls[:5]), sep="\n    ")
    if failure.unchecked:
        print("The last unchecked connections have sent:", *(repr(data[-600:]) for data in failure.unchecked), sep="\n  ")
    if failure.sent and fuzzer.options.shrink:
        fewer = fuzzer.shrink(failure)
        if fewer is None:
            print("The same calls did not cause the failure again when they were sent one after the other.")
        else:
            print(f"{len(fewer)} calls are enough:", *(f"{index}: {shown(words)}" for index, words in fewer[-30:]), sep="\n    ")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, help="end after this number of seconds (60, unless another end is given)")
    parser.add_argument("--calls", type=int, help="end after this number of calls")
    parser.add_argument("--episodes", type=int, help="end after this number of episodes")
    parser.add_argument("--seed", type=int, help="seed of the first episode; the next one has the next number")
    parser.add_argument("--workers", type=int, help="io-threads of the server (1, 2 or 4 at random)")
    parser.add_argument("--server", help="command that starts the server (.build/release/apus server)")
    parser.add_argument("--kind", choices=sorted(set(KINDS)), help="the kind of all episodes")
    parser.add_argument("--reply-timeout", type=float, default=connections.REPLY_TIMEOUT, help="the server hangs if it sends nothing for this number of seconds (%(default)s)")
    parser.add_argument("--keep-going", action="store_true", help="continue with the next episode after a failure")
    parser.add_argument("--no-shrink", dest="shrink", action="store_false", help="do not search for a shorter list of calls that causes the failure")
    options = parser.parse_args()
    if options.seconds is None and options.calls is None and options.episodes is None:
        options.seconds = 60
    connections.REPLY_TIMEOUT = options.reply_timeout
    if options.server:
        nodes.APUS[:] = shlex.split(options.server)
    seed = random.SystemRandom().randrange(1 << 32) if options.seed is None else options.seed

    folder = pathlib.Path(tempfile.mkdtemp(prefix="apus-fuzz-"))
    fuzzer, failures, count = Fuzzer(options, folder), 0, 0
    print(f"the first episode has the seed {seed}", flush=True)
    try:
        while not fuzzer.is_over() and (options.episodes is None or count < options.episodes):
            try:
                fuzzer.episode(seed + count)
            except Failure as failure:
                failures += 1
                report(fuzzer, seed + count, failure)
                if not options.keep_going:
                    break
            count += 1
    finally:
        fuzzer.latest.kill()
        shutil.rmtree(folder, ignore_errors=True)
    if fuzzer.counts["loaded"]:
        print(f"{fuzzer.counts['loaded']} changed files were loaded", flush=True)
    calls, starts = fuzzer.counts["calls"], fuzzer.counts["starts"]
    print(f"{calls:,} calls and {starts} starts in {count} episodes from seed {seed} on: {failures or 'no'} failures")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
