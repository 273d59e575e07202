"""Files, payloads and replication streams of Redis 8.10, Redis 8.12 and Valkey 9.2, built from their descriptions."""

import random
import struct
import subprocess
import zlib

import pytest

import tool
from gateways import is_error
from module_files import length
from nodes import APUS
from test_field_expiry import sealed
from test_foreign_changes import fake, pass_on, primary, replica  # noqa: F401
from test_member_expiry import LATE, expiries
from wire import command

pytestmark = pytest.mark.apus_only


def text(content):
    return length(len(content)) + content


def listpack(*elements):
    parts = [
        b"\xf4" + struct.pack("<q", each) if isinstance(each, int) else bytes([128 | len(each)]) + each
        for each in elements
    ]
    body = b"".join(part + bytes([len(part)]) for part in parts)
    return text(struct.pack("<IH", 7 + len(body), len(parts)) + body + b"\xff")


def rdb(*items, magic=b"REDIS0017"):
    return magic + b"".join(items) + b"\xff" + bytes(8)


def key(name, value):
    return value[:1] + text(name) + value[1:]


def payload(value):
    return sealed(value, version=17)


def bitmap(content, byte_count=40_000):
    return b"\x21" + length(byte_count) + text(content)


def holding(start, content):
    node = start("apus", start=False)
    (node.folder / "dump.rdb").write_bytes(content)
    return node


ONE_BUCKET = "010000000000000000000000"
#: Offsets, and what CRoaring 5.2.2 writes for them: no containers, arrays, runs without and with positions, and bits.
BITMAPS = [
    ([], bytes(8)),
    ([0, 9, 70000], bytes.fromhex(ONE_BUCKET + "3a300000020000000000010001000000180000001c000000000009007011")),
    ([*range(3, 90), 65536], bytes.fromhex(ONE_BUCKET + "3b3001000100005600010000000100030056000000")),
    (
        [*range(5, 70000), 140000, 200000, 270000],
        bytes.fromhex(
            ONE_BUCKET
            + "3b300400030000faff01006f110200000003000000040000002d00000033000000"
            + "390000003b0000003d00000001000500faff010000006f11e022400db01e"
        ),
    ),
    (
        range(0, 30000, 3),
        zlib.decompress(
            bytes.fromhex(
                "78daedc6a10d00211444c14f05500409164d07b447c55ccee0518899bc6c36c5"
                "317a44fa5f6ee5dbb9aa24499224498f14000000005cdad2acde0d"
            )
        ),
    ),
]
NAMES, VALUES = length(2) + text(b"id") + text(b"city"), text(b"12") + text(b"Oslo")
HASH = [b"id", b"12", b"city", b"Oslo"]
HASHES = [b"\x1d\x00" + listpack(b"id", b"city") + listpack(0, 12, b"Oslo"), b"\x1f\x01" + NAMES + VALUES]
SETS = [
    b"\x22" + struct.pack("<q", LATE) + listpack(b"a", LATE + 4, 7, 0),
    b"\x23" + struct.pack("<q", LATE) + length(2) + length(5) + text(b"a") + length(0) + text(b"7"),
]
FILE = rdb(
    b"\xf2" + length(300) + NAMES,
    b"\xf1" + key(b"small", b"\x1e" + listpack(300, 12, b"Oslo")),
    key(b"large", b"\x20" + length(300) + VALUES),
    key(b"few", SETS[0]),
    key(b"many", SETS[1]),
    key(b"bits", bitmap(BITMAPS[1][1])),
)


def check_file(node):
    assert node.call("HGETALL", "small") == node.call("HGETALL", "large") == HASH
    assert [node.call("BLESS", "GET", name) for name in ("small", "large")] == [[b"NO-EVICT"], []]
    assert expiries(node, "few") == expiries(node, "many") == {"7": -1, "a": LATE + 4}
    assert node.call("BITCOUNT", "bits") == 3


def test_a_file_of_redis_loads_and_can_be_imported(start):
    node = holding(start, FILE)
    [target] = tool.form(start, 1)

    tool.run("import", node.folder / "dump.rdb", "--node", target, "--yes")
    node.start()

    check_file(node)
    check_file(target)


def test_a_bitmap_becomes_the_string_with_its_bits(server):
    for offsets, content in BITMAPS:
        expected = bytearray(40_000)
        for offset in offsets:
            expected[offset // 8] |= 128 >> offset % 8
        assert server.call("RESTORE", "bits", 0, payload(bitmap(content)), "REPLACE") == "OK"
        assert server.call("GET", "bits") == expected


def zstd_file(block_count=9):
    """The value is far larger than the frame, whose blocks repeat one byte."""
    head, tail = b"VALKEY081" + key(b"k", b"\x00" + length(100_000 * block_count)), rdb(magic=b"")
    blocks = [(len(head) << 3, head), *[(100_000 << 3 | 2, b"x")] * block_count, (len(tail) << 3 | 1, tail)]
    frame = b"\x28\xb5\x2f\xfd\x00\x58" + b"".join(word.to_bytes(3, "little") + content for word, content in blocks)
    return b"VCS\x01\x02\x00\x01" + frame


def test_a_file_of_valkey_may_be_compressed_with_zstd(start):
    node = holding(start, zstd_file())
    node.start()
    assert node.call("GET", "k") == b"x" * 900_000


def test_the_check_accepts_a_compressed_base_and_cuts_only_what_follows_it(tmp_path):
    file, whole = tmp_path / "base.rdb", zstd_file() + command("SET", "a", 1)
    for content in zstd_file(), whole, whole + b"*3\r\n$3":
        file.write_bytes(content)

        subprocess.run([APUS[0], "check", "aof", "--fix", file], input=b"y\n", check=True, capture_output=True)

        assert file.read_bytes() == content[: len(whole)]


SPARSE = rdb(*(key(b"%d" % number, bitmap(bytes(8), 300 << 20)) for number in range(6)))
LONG_NAMES = rdb(
    b"\xf2\x00\x01" + text(b"n" * 100_000), *(key(b"%d" % number, b"\x20\x00" + text(b"v")) for number in range(5000))
)


def lzf_within_zstd():
    """The frame has one megabyte, which is a string that claims to have 80."""
    head = b"VALKEY081" + key(b"k", b"\x00\xc3" + length(1_000_000) + length(80_000_000))
    tail = rdb(magic=b"")
    blocks = [(len(head) << 3, head), *[(100_000 << 3 | 2, b"\0")] * 10, (len(tail) << 3 | 1, tail)]
    frame = b"\x28\xb5\x2f\xfd\x00\x58" + b"".join(word.to_bytes(3, "little") + content for word, content in blocks)
    return b"VCS\x01\x02\x00\x01" + frame


def test_the_whole_size_of_a_file_counts_for_its_first_bitmap(start):
    node = holding(start, rdb(key(b"bits", bitmap(bytes(8), 30 << 20)), key(b"text", b"\0" + text(bytes(200_000)))))
    node.options += ["--maxmemory", "10mb"]

    assert node.start().call("STRLEN", "bits") == 30 << 20


@pytest.mark.parametrize(
    ("content", "limit"),
    [(SPARSE, "100mb"), (SPARSE, 0), (LONG_NAMES, "20mb"), (zstd_file(20_000), "20mb"), (lzf_within_zstd(), "20mb")],
    ids=["bitmaps", "no maxmemory", "templates", "zstd", "LZF"],
)
def test_a_small_file_cannot_take_gigabytes(start, content, limit):
    node = holding(start, content)
    node.options += ["--maxmemory", str(limit)]

    assert node.launch().wait() == 1 and "a higher maxmemory allows that" in node.log()


@pytest.mark.parametrize(
    ("content", "phrases"),
    [
        (rdb(key(b"huge", bitmap(bytes(8), 1 << 40))), ["proto-max-bulk-len", "'huge'"]),
        (rdb(key(b"short", bitmap(BITMAPS[1][1], 10))), ["Roaring bitmap is invalid", "'short'"]),
        (rdb(key(b"lost", b"\x20\x05" + VALUES)), ["template 5 is missing", "'lost'"]),
        (rdb(key(b"rate", b"\x24\x01")), ["GCRA", "'rate'"]),
        (rdb(key(b"tree", b"\x17\x00"), magic=b"VALKEY081"), ["path hash", "'tree'"]),
        (rdb(b"\xf2*1\r\n$4\r\nPING\r\n", magic=b"VALKEY081"), ["forkless snapshot"]),
        (zstd_file()[:-3], ["ends too early"]),
        (zstd_file().replace(b"\x28\xb5", b"ab"), ["compressed file is invalid"]),
    ],
    ids=lambda value: value[0] if isinstance(value, list) else "",
)
def test_what_cannot_be_loaded_is_named(start, content, phrases):
    node = holding(start, content)
    node.launch()
    assert node.wait() == 1
    assert all(phrase in node.log() for phrase in phrases)


def test_a_replica_follows_and_keeps_it_in_its_log(fake, replica):  # noqa: F811
    unsummed = [("RESTORE", at, 0, payload(value)[:-8] + bytes(8), "REPLACE") for at, value in enumerate(HASHES)]
    lines = """BITCONVERT a, BITCONVERT b, SETBIT b 7 1, BITCONVERT b, BITROAROP NOT c b, BLESS SET c NO-EVICT,
        SADDEX s PXAT 5 MEMBERS 2 a b, SADD s a, SADDEX s MNX MEMBERS 1 b"""
    pass_on(fake, unsummed + [line.split() for line in lines.split(",")], replica)
    replica.call("REPLICAOF", "NO", "ONE")
    replica.restart()

    assert replica.call("HGETALL", 0) == replica.call("HGETALL", 1) == HASH
    assert replica.call("MGET", "a", "b", "c") == [b"", b"\x01", b"\xfe"]
    assert (replica.call("BLESS", "GET", "c"), expiries(replica, "s")) == ([b"NO-EVICT"], {"a": -1, "b": -1})
    assert replica.call(*unsummed[0]) == "OK"
    assert is_error(replica.call("BITCONVERT", "new"), "ERR Only a primary")


def damaged(content, chance):
    changed = bytearray(content)
    for _ in range(chance.randint(1, 3)):
        changed[chance.randrange(len(changed))] = chance.choice([0, 1, 127, 129, 255, chance.randrange(256)])
    return bytes(changed[: chance.choice([None, None, chance.randrange(len(changed))])])


def test_damaged_payloads_and_files_are_loaded_or_refused(start):
    node, chance = start("apus", "--enable-debug-command", "yes"), random.Random(17)
    values = [damaged(chance.choice(HASHES + SETS), chance) for _ in range(2000)]
    values += [bitmap(damaged(chance.choice(BITMAPS[:4])[1], chance)) for _ in range(1000)]
    with node.wire(timeout=60) as wire:
        replies = wire.pipeline([("RESTORE", "k", 0, payload(value), "REPLACE") for value in values])
        assert set(replies) == {"OK", "ERR Bad data format"}
        for _ in range(100):
            (node.folder / "dump.rdb").write_bytes(damaged(chance.choice([FILE[:120], zstd_file()]), chance))
            reply = wire.call("DEBUG", "RELOAD", "NOSAVE")
            assert reply == "OK" or is_error(reply, "ERR")
