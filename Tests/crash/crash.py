"""Kills a server at random moments while clients write, and checks after each restart that nothing was lost that the
server has promised to keep.

About half of the kills simulate a loss of power: `disk.py` then drops some or all of the data that were not synced.
A run consists of episodes of up to ten checked restarts. Each episode has its own server and its own random seed.
Timing is not repeatable, so the same seed does not repeat an episode exactly.
"""

import argparse
import collections
import os
import pathlib
import random
import shlex
import shutil
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "integration"))

import disk  # noqa: E402
import history  # noqa: E402
import nodes  # noqa: E402
from wire import Closed, Error, command, wait_for  # noqa: E402

#: The rules for what a server must keep: `appendfsync` always, everysec or no, or only its RDB file.
PROMISES = ("always", "everysec", "no", "dump")
WORKERS = (1, 4)
CLIENTS = 3
KILLS_PER_EPISODE = 10
#: With `everysec`, acknowledged writes of the last second may be lost.
LONGEST_LOSS = 1.0


class Failure(Exception):
    """The server has lost or invented data, has refused a write, or did not start."""


class Client(threading.Thread):
    """Sends units (commands or transactions) until the connection ends or a reply is an error."""

    def __init__(self, node, past):
        super().__init__()
        self.node, self.history = node, past
        #: The times at which units were acknowledged.
        self.times = []
        self.error = None

    @property
    def acknowledged(self):
        return len(self.times)

    def run(self):
        try:
            with self.node.wire() as wire:
                while not self.error:
                    units = [self.history.next() for _ in range(self.history.random.choice((1, 1, 2, 10)))]
                    wire.send(b"".join(command(*words) for unit in units for words in unit))
                    for unit in units:
                        replies = [wire.read() for _ in unit]
                        last = replies[-1] if isinstance(replies[-1], list) else replies
                        self.error = next((reply for reply in last + replies if isinstance(reply, Error)), None)
                        if self.error:
                            return
                        self.times.append(time.monotonic())
        except (OSError, Closed):
            pass


def promise_and_workers(seed):
    combinations = [(promise, workers) for promise in PROMISES for workers in WORKERS]
    return combinations[seed % len(combinations)]


class Episode:
    """One server that is killed several times."""

    def __init__(self, seed, folder, counts):
        self.random = random.Random(seed)
        self.counts = counts
        self.promise, workers = promise_and_workers(seed)
        options = ["--appendonly", "no"] if self.promise == "dump" else ["--appendonly", "yes", "--appendfsync", self.promise]
        options += ["--aof-use-rdb-preamble", self.random.choice(("yes", "yes", "no"))]
        self.node = nodes.Node("apus", folder / "node", *options, workers=workers)
        self.node.folder.mkdir()
        self.disk = disk.Disk(self.node.folder, short_writes=self.random.random() < 0.3)
        self.histories = [history.History(f"client{index}", random.Random(seed + index)) for index in range(CLIENTS)]
        self.clients = []
        #: For each client, the number of units acknowledged before the AOF was switched off (with `dump`: before the
        #: last save). None while the AOF protects new writes.
        self.saved = [0] * CLIENTS if self.promise == "dump" else None
        self.title = f"{self.promise}, {workers} worker{'s' if workers > 1 else ''}"

    def run(self, kills):
        self.start()
        for _ in range(kills):
            self.write_and_kill()
            self.start()
            self.check()
        self.node.kill()

    def start(self):
        """Starts the server. It may be killed several times before it is ready."""
        environment = {**os.environ, **self.disk.environment}
        while self.random.random() < 0.15:
            self.node.launch(env=environment)
            time.sleep(self.random.uniform(0, 0.1))
            self.kill()
        try:
            self.node.start(env=environment)
        except AssertionError as error:
            raise Failure(str(error)) from error

    def kill(self):
        self.node.kill()
        # `disk.c` does not intercept all file operations of Redis, so only Apus is tested with losses of power.
        if self.random.random() < 0.5 and nodes.IS_APUS:
            self.disk.lose_power(self.random if self.random.random() < 0.5 else None)
            self.counts[self.title, "losses of power"] += 1
            self.has_lost_power = True
        else:
            self.counts[self.title, "kills"] += 1

    # Writing

    def write_and_kill(self):
        self.has_lost_power = False
        self.clients = [Client(self.node, past) for past in self.histories]
        for client in self.clients:
            client.start()
        wait_for(lambda: all(client.times or client.error for client in self.clients), what="each client has written")
        pause = self.random.choice((0.05, 0.3, 0.3, 1.5))
        action = threading.Thread(target=self._act, args=(self.random.choice(self._actions()), self.random.uniform(0, pause)))
        action.start()
        time.sleep(self.random.uniform(0, pause))
        self.node.process.kill()
        self.killed = time.monotonic()
        for thread in (action, *self.clients):
            thread.join()
        errors = [client.error for client in self.clients if client.error]
        if errors:
            raise Failure(f"a write was refused: {errors[0]}")
        self.kill()

    def _actions(self):
        if self.promise == "dump":
            return self._save, self._save, self._save_now, self._shut_down
        return self._nothing, self._rewrite, self._rewrite, self._save, self._switch, self._shut_down

    def _act(self, action, delay):
        time.sleep(delay)
        try:
            with self.node.wire() as wire:
                action(wire)
        except (OSError, Closed):
            pass

    def _nothing(self, wire):
        pass

    def _shut_down(self, wire):
        self.node.process.terminate()

    def _rewrite(self, wire):
        while True:
            wire.call("BGREWRITEAOF")
            self._wait(wire, b"aof_rewrite_in_progress:0")
            time.sleep(0.02)

    def _save(self, wire):
        while True:
            count = self._acknowledged()
            wire.call("BGSAVE")
            self._wait(wire, b"rdb_bgsave_in_progress:0")
            if self.promise == "dump" and b"rdb_last_bgsave_status:ok" in wire.call("INFO", "persistence"):
                self.saved = count
            time.sleep(0.02)

    def _save_now(self, wire):
        count = self._acknowledged()
        if wire.call("SAVE") == "OK":
            self.saved = count

    def _switch(self, wire):
        """Switches the AOF off and on. The AOF protects new writes again when its first rewrite has ended."""
        self.saved = self._acknowledged()
        wire.call("CONFIG", "SET", "appendonly", "no")
        wire.call("CONFIG", "SET", "appendonly", "yes")
        self._wait(wire, b"aof_rewrites:0", is_expected=False)
        self.saved = None

    def _acknowledged(self):
        return [client.acknowledged for client in self.clients]

    @staticmethod
    def _wait(wire, text, is_expected=True):
        while (text in wire.call("INFO", "persistence")) != is_expected:
            time.sleep(0.002)

    # Checking

    def check(self):
        total, names = 0, set()
        with self.node.wire(timeout=60) as wire:
            for index, past in enumerate(self.histories):
                found = past.read(wire)
                total += int(found[0].get("count", 0))
                names |= {f"{past.name}:{key}".encode() for key in history.KEYS}
                self._check_client(index, found)
            shared = wire.call("MGET", history.TOTAL)[0]
            if (int(shared) if isinstance(shared, bytes) else 0) != total:
                raise Failure(f"a transaction was applied in part: {shared} transactions have counted, {total} are there")
            unknown = set(wire.call("KEYS", "*")) - names - {history.TOTAL.encode()}
            if unknown:
                raise Failure(f"nobody wrote {unknown}")
        if self.promise == "dump":
            self.saved = [0] * CLIENTS
        else:
            self.saved = None

    def _check_client(self, index, found):
        past, client = self.histories[index], self.clients[index]
        acknowledged, units = client.acknowledged, len(past.units)
        must_survive = self._units_that_must_survive(index)
        count = past.adopt(found, must_survive)
        if count is None:
            raise Failure(
                f"{past.name}: {acknowledged} of {units} units were acknowledged, and {must_survive} must survive. "
                f"The data match no number of units. The closest one: {past.closest(found)}"
            )
        self.counts[self.title, "acknowledged writes"] += acknowledged
        if count < acknowledged and self.saved is None:
            self.counts[self.title, "lost writes"] += acknowledged - count
            kind = "oldest loss with power, ms" if self.has_lost_power else "oldest loss, ms"
            age = int((self.killed - client.times[count]) * 1000)
            self.counts[self.title, kind] = max(self.counts[self.title, kind], age)

    def _units_that_must_survive(self, index):
        client = self.clients[index]
        if self.promise == "always":
            count = client.acknowledged
        elif self.promise == "dump" or self.has_lost_power and self.promise == "no":
            count = 0
        else:
            count = sum(moment < self.killed - LONGEST_LOSS for moment in client.times)
        if self.saved is None:
            return count
        return self.saved[index] if self.promise == "dump" else min(count, self.saved[index])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kills", type=int, default=200, help="the number of restarts after which the data are checked")
    parser.add_argument("--seed", type=int, help="seed of the first episode; the next one has the next number")
    parser.add_argument("--promises", nargs="+", choices=sorted(set(PROMISES)), default=PROMISES, help="skip the episodes with other promises")
    parser.add_argument("--server", help="command that starts the server (.build/release/apus server)")
    parser.add_argument("--keep-going", action="store_true", help="continue with the next episode after a failure")
    options = parser.parse_args()
    if options.server:
        nodes.APUS[:] = shlex.split(options.server)
    seed = random.SystemRandom().randrange(1 << 32) if options.seed is None else options.seed
    print(f"the first episode has the seed {seed}", flush=True)

    counts, failures, done = collections.Counter(), 0, 0
    while done < options.kills and (not failures or options.keep_going):
        while promise_and_workers(seed)[0] not in options.promises:
            seed += 1
        folder = pathlib.Path(tempfile.mkdtemp(prefix="apus-crash-"))
        kills = min(KILLS_PER_EPISODE, options.kills - done)
        episode = Episode(seed, folder, counts)
        try:
            episode.run(kills)
        except Failure as failure:
            failures += 1
            print(f"\nFAILED in the episode of seed {seed} ({episode.title}): {failure}")
            print(f"Repeat it with: ./test crash --seed {seed} --kills {kills}\nThe files are in {folder}", flush=True)
        finally:
            episode.node.kill()
        if not failures:
            shutil.rmtree(folder, ignore_errors=True)
        done += kills
        seed += 1
    for (title, what), count in sorted(counts.items()):
        print(f"{title}: {what}: {count:,}")
    total = sum(count for (_, what), count in counts.items() if what in ("kills", "losses of power"))
    print(f"{total} kills: {failures or 'no'} failures")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
