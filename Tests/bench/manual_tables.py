"""The tables of docs/performance.md and of the READMEs: their labels, and the printed rows that give their figures."""

from collections.abc import Mapping

import production_caches
import production_delays
import production_failures as failures
import production_peers
from pages import Excerpt, PageTable

RUN = "This run"
PRODUCTION_RUN = "The run of the recommended set-up"
#: The tables that `./bench --manual production` writes.
PRODUCTION_TABLES = (
    *("production-run", "peers", "production", "round-trips", "delays", "failures"),
    *("caches", "single-shard"),
)
PRODUCTION_CPU = "Production: CPU of all servers"
PRODUCTION_TRIPS = "Production: round trips"
SINGLE_SHARD_TRIPS = "A single-shard database: round trips"
STAND_ALONE_CPU = "Server CPU per command, µs (stand-alone)"
GATEWAY_CPU = "CPU of all processes per command, µs (keys of three shards)"

DEPLOYMENTS = ("Apus", "Redis", "Redis with WAIT")
DEPLOYMENTS_AND_RATIOS = (*DEPLOYMENTS, "ratio", "ratio with WAIT")
SERVERS = ("Apus", "Redis", "Valkey")
BASELINE = ("Apus", "baseline", "ratio")
MODULE = ("Apus", "module", "Apus : module")

#: `./bench --manual` measures only these cases of their parts.
COLLECTION_LOADS = {
    "LPUSH": "LPUSH, 10,000 lists",
    "LRANGE of 100": "LRANGE of 100, list of 1000",
    "HSET": "HSET, hash of 10, another value",
    "ZADD": "ZADD, set of 10, another score",
    "XADD": "XADD, one stream",
}
COLLECTION_SIZES = {
    "hashes of 10 fields": "hashes of 10 fields of 16 bytes with values of 8",
    "a hash of a million": "a hash of 1,000,000 fields of 16 bytes with values of 8",
    "sorted sets of 10 members": "sorted sets of 10 members of 16 bytes",
    "a set of a million": "a set of 1,000,000 members of 16 bytes",
    "a list of a million": "a list of 1,000,000 elements of 8 bytes",
}
SCRIPTS = {"a script with one GET": "EVAL of one GET", "a script that limits a rate": "rate limiter"}


def same(*names: str) -> dict[str, str]:
    """Returns rows whose labels are their printed names."""
    return {name: name for name in names}


def beside_peers(title: str, rows: Mapping[str, str]) -> Excerpt:
    return Excerpt(title, (*SERVERS, "Apus : better peer"), rows)


def peer_table(unit: str, *excerpts: Excerpt) -> PageTable:
    return PageTable((unit, *SERVERS, "ratio"), excerpts)


PRODUCTION_LOADS = same(
    "pipelines of 100, per SET",
    "pipelines of 20, per MSET of five keys",
    "per script with 20 INCRs",
    "a cache with 50 clients, per command",
    "`redis-cli --pipe`, per SET",
    "rq, per job",
    "BullMQ, per job",
)
ROUND_TRIPS = {
    **same("GET", "SET", "a pipeline of 2 SETs", "a pipeline of 100 SETs", "MULTI with 20 INCRs"),
    "a script that uses the results of 20 INCRs": "a script with 20 INCRs",
    "a script that drops them": "the same as statements",
    **same("rq, per job", "BullMQ, per job"),
}
QUEUES = ("rq", "BullMQ", "Dramatiq")
GATEWAY_LOADS = {
    "GET": "GET, pipeline 1",
    "MSET of 10": "MSET 10, pipeline 1",
    "GET, pipelined": "GET, pipeline 32",
    "SET, pipelined": "SET, pipeline 32",
    "MGET of 10, pipelined": "MGET 10, pipeline 32",
    "MSET of 10, pipelined": "MSET 10, pipeline 32",
}
STRING_LOADS = {
    "GET without a pipeline": "GET 3 B, pipeline 1,",
    "SET without a pipeline": "SET 3 B, pipeline 1,",
    "GET": "GET 3 B, pipeline 32",
    "SET": "SET 3 B, pipeline 32",
    "MGET of 10": "MGET 10 3 B, pipeline 32",
}
STANDBY = {
    "lag, median, s": "seconds of lag, median",
    "lag, p99, s": "seconds of lag, p99",
    "the longer pause of writes in two switches, s": "seconds without writes, longest",
    "the source's CPU per write while the standby rests, µs": "µs of the source's CPU for a write, while the",
    "the same while it follows, µs": "µs of the source's CPU for a write, while it",
    "writes per second in catching up": "writes per second in catching up",
}
ARCHIVE = {
    "CPU per pipelined SET of 100 bytes, µs": "µs of CPU for a pipelined SET of 100 bytes",
    "extracting 500,000 keys from a base, s": "seconds to extract 500,000 keys from a base",
    "extracting them from the log, s": "seconds to extract 500,000 keys from the log",
}
TIER = {
    "MiB of lists of 10 KB, against `maxmemory`": "MiB of lists",
    "the same for sorted sets of 10 KB": "MiB of sorted sets",
    "streams of 10 KB": "MiB of streams",
    "hashes of 100 KB": "MiB of hashes",
    "indexed documents of 4 KB": "MiB of documents",
    "GETs per second that read the disk, against fio": "GETs per second",
    "CPU per hot GET, against no tier, µs": "µs of CPU for a hot GET",
    "a save under overwrites, against a quiet one, s": "seconds of a save",
}
SEARCH = {
    "indexed HSET": "indexed HSET",
    "query for a word": "term query",
    "query for a tag and a range": "tag and range query",
}
VECTORS = {
    "CPU to add a vector, µs": "µs to add a vector",
    "resident bytes for a vector": "resident bytes for a vector",
    "CPU for a search, µs": "µs for a search",
}

PERFORMANCE = {
    "run": PageTable(
        ("", "this run"), [Excerpt(RUN, ["fact"], same("machine", "system", "servers", "duration"))], alignment="---"
    ),
    "production-run": PageTable(
        ("", "this run"), [Excerpt(PRODUCTION_RUN, ["fact"], same("machine", "servers", "duration"))], alignment="---"
    ),
    "peers": PageTable(
        ("", "Redis, µs", *production_peers.COLUMNS),
        [
            Excerpt(
                production_peers.TITLE,
                ("Redis, µs", *production_peers.COLUMNS),
                same("no client, per second", *production_peers.LOADS),
            )
        ],
    ),
    "production": PageTable(
        ("µs", *DEPLOYMENTS_AND_RATIOS), [Excerpt(PRODUCTION_CPU, DEPLOYMENTS_AND_RATIOS, PRODUCTION_LOADS)]
    ),
    "delays": PageTable(
        ("ms", "Apus"),
        [
            Excerpt(
                production_delays.TITLE,
                ["Apus"],
                same(
                    "median",
                    "p99",
                    "the slowest one when the replica that is fed first stalls",
                    "the same when it dies",
                ),
            )
        ],
    ),
    "failures": PageTable(
        ("", "Apus"),
        [
            Excerpt(
                failures.TITLE,
                ["Apus"],
                same(
                    failures.CRASH,
                    failures.SILENCE,
                    failures.TWO_CRASHES,
                    failures.FULL,
                    failures.HUNG,
                    failures.REPLACED,
                    failures.UNANSWERED,
                ),
            )
        ],
    ),
    "round-trips": PageTable(
        ("round trips", "Apus", "Redis with WAIT"),
        [Excerpt(PRODUCTION_TRIPS, ("Apus", "Redis with WAIT"), ROUND_TRIPS)],
    ),
    "caches": PageTable(
        ("", *production_caches.COLUMNS),
        [
            Excerpt(
                production_caches.CPU_TITLE,
                production_caches.COLUMNS,
                {f"CPU for {name}": name for name in production_caches.CPU_LOADS},
            ),
            Excerpt(
                production_caches.ROUND_TRIP_TITLE,
                production_caches.COLUMNS,
                {f"round trips for {name}": name for name in production_caches.ROUND_TRIP_REQUESTS},
            ),
        ],
    ),
    "single-shard": PageTable(
        ("", *DEPLOYMENTS),
        [
            Excerpt(
                SINGLE_SHARD_TRIPS,
                ("Apus", "", "Redis with WAIT"),
                {
                    "round trips for a pipeline of 100 SETs": "a pipeline of 100 SETs",
                    "round trips for a script with 20 INCRs": "a script with 20 INCRs",
                },
            ),
            Excerpt("A single-shard database: jobs", DEPLOYMENTS, {f"{q}, jobs per second": q for q in QUEUES}),
            Excerpt(
                "A single-shard database: CPU", ("Apus", "Redis", ""), {f"{q}, CPU per job, µs": q for q in QUEUES}
            ),
        ],
    ),
    "archive": PageTable(("", *BASELINE), [Excerpt("The archive", ("archive", "baseline", "ratio"), ARCHIVE)]),
    "standby": PageTable(("", "Apus"), [Excerpt("A standby", ["measured"], STANDBY)]),
    "gateway": PageTable(
        ("µs", "`strict`", "`per-key`", "twemproxy"),
        [Excerpt(GATEWAY_CPU, ("strict", "per-key", "twemproxy"), GATEWAY_LOADS)],
    ),
    "long-scripts": PageTable(
        ("CPU, s", "Apus", "Redis", "ratio"),
        [
            Excerpt(
                "CPU of all servers for a long script",
                ("Apus", "Redis", "ratio"),
                same(
                    "KEYS and DEL of 100,000 keys",
                    "rq's `Queue.empty()`, 5,000 jobs",
                    "BullMQ's `drain()`, 3,000 jobs",
                ),
            )
        ],
    ),
    "failover": peer_table(
        "ms until the next write",
        beside_peers("Failover with", {"a primary dies, with a node timeout of 2 s": "median"}),
        beside_peers("Planned failover", {"CLUSTER FAILOVER": "median"}),
    ),
    "cpu": peer_table(
        "µs",
        beside_peers(STAND_ALONE_CPU, STRING_LOADS),
        beside_peers("Server CPU per command at pipeline 32", COLLECTION_LOADS),
        beside_peers("Server CPU per script", SCRIPTS),
    ),
    "latency": peer_table("µs at 3,000 GETs per second", beside_peers("Latency of GET", same("p50", "p99", "p99.9"))),
    "memory": peer_table(
        "resident bytes per key or element",
        beside_peers("Bytes per key", {"a million keys": "resident", "with expiries": "resident, with expiry"}),
        beside_peers("Bytes per element, by resident", COLLECTION_SIZES),
    ),
    "saving": peer_table(
        "",
        beside_peers("MB of keys and values", {"saving, MB per second": "saving", "loading, MB per second": "loading"}),
        beside_peers("Memory that a save needs", {"more memory for a save under writes, MB": "memory"}),
        beside_peers("SET with and without a save", {"p99 of SET during a save, ms": "saving: p99"}),
    ),
    "cold": PageTable(
        ("", *BASELINE),
        [
            Excerpt("Compression", BASELINE, {"resident MB of packed strings, against plain ones": "resident MB"}),
            Excerpt("Capacity and speed of the tier", BASELINE, TIER),
        ],
    ),
    "modules": PageTable(
        ("CPU in GETs of Redis", "Apus", "module", "ratio"),
        [
            Excerpt("JSON: CPU", MODULE, same("JSON.SET of 1 KB", "JSON.GET of a path")),
            Excerpt("Search: 50,000 records", MODULE, SEARCH),
            Excerpt("Filters and time series", MODULE, same("BF.ADD", "TS.ADD", "TS.RANGE of 1,000 samples")),
        ],
    ),
    "vectors": PageTable(
        ("", "Apus", "Redis", "faiss"), [Excerpt("Vector sets: MNIST", ("Apus", "Redis", "faiss"), VECTORS)]
    ),
    "slower": peer_table(
        "",
        beside_peers("Server CPU per command with TLS", {"CPU for a new TLS connection, µs": "PING on a new"}),
        beside_peers("Server CPU per INFO or CONFIG", {"CPU for CONFIG SET, µs": "CONFIG SET slowlog-max-len"}),
        beside_peers("Start-up", {"from the start to the first reply, ms": "start of the process"}),
    ),
}

HEADLINE_COLUMNS = ("Apus", "Redis with WAIT")
#: The label in English and in Chinese, the printed table, and its row.
PRODUCTION_HEADLINES = [
    ("CPU for a GET, 50 clients", "GET 的 CPU，50 个客户端", production_peers.TITLE, "GET, 50 clients"),
    ("CPU for a SET, 50 clients", "SET 的 CPU，50 个客户端", production_peers.TITLE, "SET, 50 clients"),
    ("the same with pipelines of 32", "同上，pipeline 长度为 32", production_peers.TITLE, "SET, 50 pipelines of 32"),
    (
        "CPU for an MSET of five keys, 50 clients",
        "含 5 个键的 MSET 的 CPU，50 个客户端",
        production_peers.TITLE,
        "MSET of five keys, 50 clients",
    ),
    ("round trips between the servers for a SET", "一次 SET 在服务器之间的往返次数", PRODUCTION_TRIPS, "SET"),
    (
        "the same for a pipeline of 100 SETs",
        "同上，含 100 条 SET 的 pipeline",
        PRODUCTION_TRIPS,
        "a pipeline of 100 SETs",
    ),
    (
        "that pipeline in a [single-shard database](docs/databases.md)",
        "同一 pipeline，在[单分片数据库](docs/databases.md)中",
        SINGLE_SHARD_TRIPS,
        "a pipeline of 100 SETs",
    ),
]
README = {
    "production": PageTable(
        ("", *HEADLINE_COLUMNS),
        [Excerpt(title, HEADLINE_COLUMNS, {label: row}) for label, _, title, row in PRODUCTION_HEADLINES],
    ),
    "caches": PageTable(
        ("", production_caches.COLUMNS[-1]),
        [
            Excerpt(
                production_caches.CPU_TITLE,
                production_caches.COLUMNS[-1:],
                {f"CPU for {name}": name for name in production_caches.CPU_LOADS if "50" in name},
            )
        ],
    ),
    "single-shard": PageTable(
        ("µs of CPU for a job", "Apus", "Redis"),
        [Excerpt("A single-shard database: CPU", ("Apus", "Redis"), {queue: queue for queue in QUEUES})],
    ),
    "one-server": PageTable(
        ("", *SERVERS),
        [
            Excerpt(STAND_ALONE_CPU, SERVERS, {"CPU per GET with a pipeline of 32, µs": STRING_LOADS["GET"]}),
            Excerpt(STAND_ALONE_CPU, SERVERS, {"CPU per GET without a pipeline, µs": "GET 3 B, pipeline 1,"}),
            Excerpt("Bytes per key", SERVERS, {"memory per key of 16 bytes with a value of 8, bytes": "resident"}),
            Excerpt("GET beside", SERVERS, {"p99 of GET while another client sorts 200,000 elements, ms": "SORT: p99"}),
        ],
    ),
}
CHINESE_README = {
    "production": PageTable(
        ("", "Apus", "Redis 加 WAIT"),
        [Excerpt(title, HEADLINE_COLUMNS, {label: row}) for _, label, title, row in PRODUCTION_HEADLINES],
    )
}

#: The tables of each page, by the names in its marks.
PAGES = {"docs/performance.md": PERFORMANCE, "README.md": README, "README.zh-CN.md": CHINESE_README}
