"""The requests of `./bench production`, each with the reply that Redis's documentation of its commands demands.

No key has a hash tag, so the keys are spread over all shards. The same seed gives the same keys in each run.
"""

import collections
import functools
import random
from collections.abc import Iterator, Sequence

from comparison import KEYS
from exchanges import OK, Exchange, array, bulk, integer, pipeline
from gateways import slot_of
from wire import command

PAGE_COUNT = 10_000
#: The counters and the hashes of one client.
OWN_KEY_COUNT = 1000
TIME_TO_LIVE_SECONDS = 86_400
#: The script computes the names of its keys, as those of job queues do.
SCRIPT = """
local counts = {}
for index, number in ipairs(ARGV) do counts[index] = redis.call('INCR', 'counter:' .. number) end
return counts
"""
STATEMENTS = """
for _, number in ipairs(ARGV) do redis.call('INCR', 'counter:' .. number) end
return tonumber(redis.call('GET', 'counter:' .. ARGV[#ARGV]))
"""


def string(number: int) -> tuple[bytes, bytes]:
    """Returns a key of 16 bytes and its value of 3. The value never changes, so any client can check it."""
    return b"key:%012d" % number, b"%03d" % (number % 1000)


def page(number: int) -> tuple[bytes, bytes]:
    """Returns a key of the cache, and its value of 200 bytes."""
    return b"page:%d" % number, b"%010d" % number * 20


def mset(pairs: list[tuple[bytes, bytes]]) -> Exchange:
    return Exchange(command("MSET", *(word for pair in pairs for word in pair)), OK)


def mget(pairs: list[tuple[bytes, bytes]]) -> Exchange:
    reply = array([bulk(value) for _, value in pairs])
    return Exchange(command("MGET", *(key for key, _ in pairs)), reply, writes=False)


def filling() -> Iterator[Exchange]:
    """Sets all strings and pages."""
    for pair, count in (string, KEYS), (page, PAGE_COUNT):
        for first in range(0, count, 1000):
            yield mset([pair(number) for number in range(first, first + 1000)])


@functools.cache
def strings_in(slots: range) -> list[int]:
    return [number for number in range(KEYS) if slot_of(string(number)[0]) in slots]


class Requests:
    """Makes the requests of one client, which must send them all in this order.

    It shares the strings and pages with other clients. The counters and hashes are its own, so it knows their values.
    """

    def __init__(self, client: int, strings: Sequence[int] = range(KEYS)) -> None:
        """`strings` are the numbers of the strings that its GET and SET use."""
        self._client = client
        self._strings = strings
        self._random = random.Random(client)
        self._counts: collections.Counter[str] = collections.Counter()
        self._hashes: set[str] = set()

    def rewind(self) -> None:
        """Lets the following requests use the keys of the first ones again."""
        self._random.seed(self._client)

    def get_string(self) -> Exchange:
        key, value = string(self._random.choice(self._strings))
        return Exchange(command("GET", key), bulk(value), writes=False)

    def set_string(self) -> Exchange:
        return Exchange(command("SET", *string(self._random.choice(self._strings))), OK)

    def set_and_count(self) -> Exchange:
        """Stores 31 strings, and in their middle adds to a counter of all clients. It adds 0, so its reply is known."""
        return self._around(Exchange(command("INCRBY", "shared-counter", 0), integer(0)))

    def set_and_read_one_key(self) -> Exchange:
        return self._around(Exchange(command("EXISTS", "shared-switch"), integer(0), writes=False))

    def mset_of_five(self) -> Exchange:
        return mset([string(self._random.randrange(KEYS)) for _ in range(5)])

    def mixed_group(self) -> Exchange:
        """Reads a string, stores six, and deletes three keys that do not exist."""
        deletion = Exchange(command("DEL", *(f"absent:{self._own_number()}" for _ in range(3))), integer(0))
        return pipeline([self.get_string(), self.set_string(), self.mset_of_five(), deletion])

    def hset_and_expire(self) -> Exchange:
        key = f"session:{self._own_number()}"
        is_new = key not in self._hashes
        self._hashes.add(key)
        request = command("HSET", key, "seen", "now") + command("EXPIRE", key, TIME_TO_LIVE_SECONDS)
        return Exchange(request, integer(is_new) + integer(1))

    def get_and_incr(self) -> Exchange:
        number = self._own_number()
        return pipeline([self.get_string(), Exchange(command("INCR", f"counter:{number}"), self._increment(number))])

    def multi_of_twenty(self) -> Exchange:
        numbers = [self._own_number() for _ in range(20)]
        increments = b"".join(command("INCR", f"counter:{number}") for number in numbers)
        reply = OK + b"+QUEUED\r\n" * len(numbers) + array([self._increment(number) for number in numbers])
        return Exchange(command("MULTI") + increments + command("EXEC"), reply)

    def script_of_twenty(self) -> Exchange:
        numbers = [self._own_number() for _ in range(20)]
        return Exchange(command("EVAL", SCRIPT, 0, *numbers), array([self._increment(number) for number in numbers]))

    def statements_of_twenty(self) -> Exchange:
        numbers = [self._own_number() for _ in range(20)]
        replies = [self._increment(number) for number in numbers]
        return Exchange(command("EVAL", STATEMENTS, 0, *numbers), replies[-1])

    def read_pages(self) -> Exchange:
        return mget([page(self._random.randrange(PAGE_COUNT)) for _ in range(10)])

    def use_cache(self) -> Exchange:
        """Reads ten pages, or in one case of ten stores one."""
        if self._random.randrange(10):
            return self.read_pages()
        return Exchange(command("SET", *page(self._random.randrange(PAGE_COUNT)), "EX", TIME_TO_LIVE_SECONDS), OK)

    def _around(self, middle: Exchange) -> Exchange:
        return pipeline([middle if place == 16 else self.set_string() for place in range(32)])

    def _own_number(self) -> str:
        return f"{self._client}:{self._random.randrange(OWN_KEY_COUNT)}"

    def _increment(self, number: str) -> bytes:
        self._counts[number] += 1
        return integer(self._counts[number])
