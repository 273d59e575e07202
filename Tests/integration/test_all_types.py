"""Random commands for all types with the same keys: the replies are those of Valkey, except for known differences.

DIFFERENTIAL_EPISODES=… sets how often each test starts again. By default, an episode sends 4000 random commands.
"""

import os

import pytest

import differential
import streams
import test_bitmaps
import test_field_expiry
import test_geo
import test_hashes
import test_hyperloglog
import test_keys
import test_lists
import test_sets
import test_sort
import test_sorted_sets
import test_stream_groups
import test_streams
import test_strings

EPISODES = int(os.environ.get("DIFFERENTIAL_EPISODES", 3))
KEYS = [f"key:{number}" for number in range(8)] + ["", "{t}1", "{t}2", "{t}3", "string", "set"]
FAMILIES = [
    test_strings.COMMANDS, test_bitmaps.COMMANDS, test_keys.COMMANDS, test_lists.COMMANDS, test_sets.COMMANDS,
    test_hashes.COMMANDS, test_field_expiry.COMMANDS, test_sorted_sets.COMMANDS, test_geo.COMMANDS, test_hyperloglog.COMMANDS,
    test_streams.COMMANDS, test_stream_groups.COMMANDS, test_sort.COMMANDS,
]
AVOIDED = [
    test_lists.sets_beyond_32_bits, test_sets.has_random_effect,
    test_field_expiry.depends_on_time, test_sorted_sets.is_to_be_avoided, test_geo.is_far_north,
    test_streams.hangs_on_time, test_stream_groups.hangs_on_time, test_sort.leaves_chance_behind,
]


def intended(words, ours, theirs):
    """Whether a difference is intended. See also docs/internals/differences.md."""
    name = words[0].upper()
    if b"\r\nHYLL" in ours and b"\r\nHYLL" in theirs:
        return True  # HyperLogLogs may differ after APPEND or SETBIT has damaged them.
    if name == "SCAN" and not words[1].isdigit():
        return True  # Valkey accepts a space before the cursor.
    if name == "OBJECT" and (ours, theirs) == (b"$8\r\nlistpack\r\n", b"$8\r\nskiplist\r\n"):
        return True  # In Valkey, SORT has changed the encoding.
    if name == "ZSCAN":
        return ours[:1] == theirs[:1] == b"*"  # If the encodings differ, the scores are formatted differently.
    if name == "OBJECT" and words[1].upper() == "REFCOUNT":
        return ours[:1] == theirs[:1] == b":"
    if name.startswith("PF"):
        return ours.startswith(b"-INVALIDOBJ")  # Valkey reads beyond the end of a sparse value.
    if name.startswith("SORT"):
        return b"\x00" in ours and differential.same_elements(ours, theirs)  # Valkey compares only up to a zero byte.
    if name in ("SRANDMEMBER", "ZRANDMEMBER", "HRANDFIELD"):
        return ours.startswith(b"-ERR value is out of range")
    return name == "DUMP" and ours[:1] == theirs[:1] == b"$"


FORGIVEN = [
    intended, differential.same_encoding, test_keys.same, test_sets.same_set, test_field_expiry.same_expiry,
    test_sorted_sets.same, streams.same, test_sort.without_order,
]


def of_any_family(g):
    """Chooses a family and then one of its commands, so that all families are equally frequent."""
    return g.random.choice(g.random.choice(FAMILIES))(g)


def avoid(words):
    if words[0].upper() == "MOVE" and len(words) > 3:
        return True  # Apus takes the REPLACE of Valkey 9.2, so MULTI and scripts accept a third argument.
    if words[0].upper() == "XSETID" and "ENTRIESADDED" in map(str.upper, words):
        return True  # Apus also reduces the entries that the groups have read.
    # SORT … STORE is avoided, because the order of the stored elements may differ between the servers.
    return any(avoids(words) for avoids in AVOIDED) or words[0].upper() == "SORT" and "STORE" in map(str.upper, words)


def same(words, ours, theirs, forgiven=(*FORGIVEN, test_stream_groups.same_without_lag)):
    """By default, the lag of a consumer group may differ. It follows Redis 8, with which test_redis8_mode.py compares it."""
    words = [word.decode("latin-1") if isinstance(word, bytes) else word for word in words]
    return any(forgives(words, ours, theirs) for forgives in forgiven)


#: Commands that read a whole value, for every type.
READERS = [["GET"], ["LRANGE", "0", "-1"], ["SMEMBERS"], ["HGETALL"], ["XRANGE", "-", "+"], ["ZRANGE", "0", "-1", "WITHSCORES"]]


def reads_of(key):
    return [["TYPE", key], ["PTTL", key], *([name, key, *words] for name, *words in READERS)]


@pytest.fixture(scope="module")
def pair(lasting, workers):
    options = ("--proto-max-bulk-len", 1 << 20)
    return lasting("apus", *options, workers=workers), lasting("valkey", *options)


@pytest.mark.parametrize("version", [2, 3])
@pytest.mark.slow
def test_random_commands_have_the_same_replies_as_in_valkey(pair, version):
    for episode in range(EPISODES):
        for node in pair:
            node.call("FLUSHALL")
        differential.compare(
            *pair, [of_any_family], KEYS, seed=differential.SEED + episode, version=version, avoid=avoid, same=same,
            epilogue=reads_of,
        )
