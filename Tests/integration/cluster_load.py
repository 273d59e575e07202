"""Clients that write to a cluster while a test changes it."""

import collections
import itertools
import threading
import time

import redis


class Load:
    """A cluster client that increments keys until it is stopped, and checks each reply against its own count."""

    def __init__(self, node, key_count=500):
        self.client = redis.RedisCluster(host="127.0.0.1", port=node.port, decode_responses=True, socket_timeout=30)
        self.counts = collections.Counter({f"key:{number}": 0 for number in range(key_count)})
        self.stale = []
        self.rounds = 0
        self.error = None
        self.is_done = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def _run(self):
        try:
            while not self.is_done.is_set():
                for key in self.counts:
                    self.counts[key] += 1
                    self._expect(key, self.client.incr(key))
                    self._expect(key, int(self.client.get(key)))
                self.rounds += 1
        except Exception as error:  # The test reports any error.
            self.error = error

    def _expect(self, key, found):
        if found != self.counts[key]:
            self.stale.append((key, self.counts[key], found))

    def stop(self):
        """Stops the load, and returns the expected value of every key."""
        self.is_done.set()
        self.thread.join(60)
        self.client.close()
        assert self.error is None, self.error
        return dict(self.counts)


class Writer:
    """A cluster client that sets the keys of one slot to increasing numbers, and retries after errors.

    The test must not kill `node`, because the client asks `node` for the owner of the slot.
    """

    def __init__(self, node, tag, key_count=50):
        self.client = redis.RedisCluster(host="127.0.0.1", port=node.port, decode_responses=True, socket_timeout=30)
        self.keys = [f"written:{number}:{{{tag}}}" for number in range(key_count)]
        self.confirmed = {}
        self.error = None
        self.is_done = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def _run(self):
        for number in itertools.count():
            for key in self.keys:
                if self.is_done.is_set() and number > 0:
                    return
                self._set(key, number)
                self.confirmed[key] = number

    def _set(self, key, number):
        limit = time.monotonic() + 30
        while time.monotonic() < limit:
            try:
                return self.client.set(key, number)
            except redis.RedisError as error:
                self.error = error
                time.sleep(0.02)
        raise AssertionError(f"no write was possible for 30 seconds: {self.error!r}")

    def stop(self):
        """Stops the client, and returns the last confirmed number of every key."""
        self.is_done.set()
        self.thread.join(60)
        assert len(self.confirmed) == len(self.keys), repr(self.error)
        return self.confirmed

    def read(self):
        """Returns the current value of every key, or -1 for a missing key."""
        return {key: int(self.client.get(key) or -1) for key in self.keys}
