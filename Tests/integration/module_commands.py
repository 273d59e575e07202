"""Random commands for filters, sketches and time series, with tiny values, full filters and any order of options."""

import random

Words = list[str]
POLICIES = ["block", "last", "first", "min", "max", "sum"]
FUNCTIONS = ["sum", "min", "max", "avg", "count", "first", "last", "range", "std.p", "var.s"]


class Commands:
    """The first letter of a key stands for its type."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.time = 1000

    def take(self, count: int) -> list[Words]:
        kinds = [self.bloom, self.cuckoo, self.counts, self.top, self.digest, self.series, self.series, self.compacted]
        return [["" if word == "''" else word for word in self.random.choice(kinds)().split()] for _ in range(count)]

    def one(self, *choices: object) -> str:
        return str(self.random.choice(choices))

    def some(self, *options: str) -> str:
        return " ".join(self.random.sample(options, self.random.randint(0, len(options))))

    def key(self, letter: str) -> str:
        """Keys with high numbers are seldom used, and stay tiny."""
        return f"{letter}{int(self.random.expovariate(0.3))}"

    def items(self, most: int = 8) -> str:
        return " ".join(self.one("''", *range(40)) for _ in range(self.random.randint(1, most)))

    def bloom(self) -> str:
        key, rate, capacity = self.key("b"), self.one(0.9, 0.25, 0.01, 1e-9), self.one(1, 2, 5, 100)
        expansion = f"EXPANSION {self.one(0, 1, 2, 7)}"
        options = self.some(f"ERROR {rate}", f"CAPACITY {capacity}", expansion, "NONSCALING", "NOCREATE")
        return self.one(
            f"BF.RESERVE {key} {rate} {capacity} {self.some(expansion, 'NONSCALING')}",
            f"BF.INSERT {key} {options} ITEMS {self.items()}",
            f"BF.ADD {key} {self.items(1)}",
            f"BF.MADD {key} {self.items()}",
            f"BF.MEXISTS {key} {self.items()}",
        )

    def cuckoo(self) -> str:
        key, unique = self.key("c"), self.one("", "NX")
        sizes = [f"BUCKETSIZE {self.one(1, 2, 3)}" for _ in range(2)]
        options = self.some(*sizes, f"MAXITERATIONS {self.one(1, 5, 20)}", f"EXPANSION {self.one(0, 2, 3)}")
        return self.one(
            f"CF.RESERVE {key} {self.one(2, 6, 9, 64)} {options}",
            f"CF.INSERT{unique} {key} {self.some(f'CAPACITY {self.one(8, 30)}', 'NOCREATE')} ITEMS {self.items()}",
            f"CF.ADD{unique} {key} {self.items(1)}",
            f"CF.DEL {key} {self.items(1)}",
            f"CF.COUNT {key} {self.items(1)}",
            f"CF.COMPACT {key}",
        )

    def counts(self) -> str:
        key, weights = self.key("m"), f"WEIGHTS {self.one(0, 1, -1)} {self.one(0, 1, 3)}"
        return self.one(
            f"CMS.INITBYDIM {key} {self.one('1 1', '5 3', '5 3', '0 1')}",
            f"CMS.INITBYPROB {key} {self.one(0.4, 0.9, 0.01)} {self.one(0.125, 0.5, 0.999, 0.001)}",
            f"CMS.INCRBY {key} {self.items(1)} {self.one(0, 1, 7, -1, 2**31)} {self.items(1)} 2",
            f"CMS.MERGE {key} 2 {self.key('m')} {key} {self.some(weights)}",
            f"CMS.QUERY {key} {self.items()}",
        )

    def top(self) -> str:
        """With the decay 1, nothing depends on chance. The sizes avoid the differences of docs/sketches.md."""
        key, item = self.key("k"), self.random.randrange(12)
        return self.one(
            f"TOPK.RESERVE {key} {self.one(1, 2, 3, 20)} {self.one(50, 200)} {self.one(3, 5)} 1",
            f"TOPK.ADD {key} {item} {self.random.randrange(12)}",
            f"TOPK.INCRBY {key} {item} {self.one(1, 5, 100)}",
            f"TOPK.QUERY {key} {item}",
        )

    def digest(self) -> str:
        """With these compressions, the few numbers stay exact."""
        key, compression = self.key("d"), f"COMPRESSION {self.one(9000, 10000)}"
        numbers = " ".join(self.one(0, -1.5, 1e-300, *range(30)) for _ in range(self.random.choice([1, 1, 5])))
        return self.one(
            f"TDIGEST.CREATE {key} {compression}",
            *[f"TDIGEST.ADD {key} {numbers}"] * 3,
            f"TDIGEST.MERGE {key} 1 {self.key('d')} {self.some(compression, 'OVERRIDE')}",
            f"TDIGEST.{self.one('RESET', 'MIN', 'MAX')} {key}",
        )

    def moment(self) -> int:
        self.time += self.random.choice([0, 1, 5])
        return self.time - self.random.choice([0, 0, 0, self.random.randrange(100)])

    def value(self) -> str:
        return self.one(0, 1, 2, 2.5, -7, 1e-300, 1e6)

    def series(self) -> str:
        key, policy = self.key("s"), f"ON_DUPLICATE {self.one(*POLICIES)}"
        settings = [f"DUPLICATE_POLICY {self.one(*POLICIES)}" for _ in range(2)]
        settings += [f"IGNORE {self.one(0, 50)} {self.one(0, 1.5)}"]
        settings += [f"LABELS {self.some('room hall', 'a b')}"]
        creating = [*settings, f"RETENTION {self.one(0, 60, 300)}", self.one("UNCOMPRESSED", "ENCODING uncompressed")]
        creating += [f"CHUNK_SIZE {self.one(48, 128)}"]
        change = (
            f"TS.{self.one('INCRBY', 'DECRBY')} {key} {self.value()} {self.some(*creating)} TIMESTAMP {self.moment()}"
        )
        return self.one(
            f"TS.CREATE {key} {self.some(*creating)}",
            # With a smaller size, the module can lose a sample (Tests/answers/README.md).
            f"TS.ALTER {key} {self.some(*settings, 'CHUNK_SIZE 8192')}",
            f"TS.ADD {key} {self.moment()} {self.value()} {self.some(*creating, policy)}",
            f"TS.MADD {key} {self.moment()} {self.one(1, 'nan')} {self.key('s')} {self.moment()} {self.value()}",
            f"TS.RANGE {key} - + {self.some('COUNT 3', f'AGGREGATION {self.one(*FUNCTIONS)} 50')}",
            change,
        )

    def compacted(self) -> str:
        source, destination = f"r{self.random.randrange(2)}", self.key("t")
        aggregation = f"{self.one(*FUNCTIONS)} {self.one(20, 75)} {self.some('7')}"
        return self.one(
            f"TS.CREATE {destination}",
            f"TS.CREATERULE {source} {destination} AGGREGATION {aggregation}",
            *[f"TS.ADD {source} {self.time} {self.value()}"] * 5,
            f"TS.GET {destination} LATEST",
        )


def questions(key: str) -> list[Words]:
    """Commands whose replies show the whole value of a key."""
    items = " ".join(map(str, range(40)))
    estimates = [f"TDIGEST.{name} {{}} 0 0.13 0.51 0.97 1" for name in ("QUANTILE", "CDF")]
    lines = {
        "b": ["BF.INFO {}", "BF.SCANDUMP {} 1", "BF.MEXISTS {} " + items],
        "c": ["CF.INFO {}", "CF.MEXISTS {} " + items],
        "m": ["CMS.INFO {}", "CMS.QUERY {} " + items],
        "k": ["TOPK.INFO {}", "TOPK.QUERY {} " + items, "TOPK.COUNT {} " + items],
        "d": ["TDIGEST.INFO {}", "TDIGEST.MIN {}", "TDIGEST.MAX {}", *estimates],
    }.get(key[0], ["TS.INFO {}", "TS.RANGE {} - + LATEST"])
    return [line.format(key).split() for line in lines]
