"""The metadata ("facts") of commands in COMMAND INFO, DOCS and GETKEYS, compared with Redis and Valkey; and HELP.
"""

import re

import pytest

from wire import Error, Map, Null, Set

SAMPLES = [
    "GET k", "SET k v", "SET k v GET", "SET k v EX 10 get", "SETEX k 1 v", "GETEX k PERSIST", "MGET a b c", "MSET a 1 b 2",
    "MSET a 1 b", "MSETNX a 1", "LCS a b LEN", "BITOP AND dest a b", "BITOP NOT dest", "BITFIELD k GET u8 0",
    "BITFIELD k GET u8 0 SET u8 0 1", "BITFIELD k INCRBY u8 0 1", "BITFIELD_RO k GET u8 0", "BITFIELD k", "COPY a b DB 1",
    "RENAME a b", "DEL a b c", "OBJECT ENCODING k", "OBJECT HELP", "RESTORE k 0 x", "TOUCH a b", "KEYS *",
    "NOSUCH a", "CONFIG NOSUCH a", "SPUBLISH c m", "GET a b", "EXISTS a", "MEMORY USAGE k", "WATCH a b", "GETDEL k", "APPEND k v",
    "ZADD k 1 a", "ZUNIONSTORE d 2 a b", "ZUNION 2 a b", "ZUNION 3 a b", "ZDIFFSTORE d 1 a WEIGHTS 1", "ZINTERCARD 2 a b LIMIT 1",
    "ZMPOP 2 a b MIN", "ZRANGESTORE d a 0 -1", "ZRANDMEMBER a", "ZSCAN a 0",
    "XADD k * f v", "XREAD STREAMS a b 0 0", "XREAD COUNT 1 BLOCK 1 STREAMS a $", "XREADGROUP GROUP streams c STREAMS a b > >", "XREAD STREAMS a",
    "XREADGROUP GROUP g c COUNT 1 STREAMS a", "XGROUP CREATE k g 0", "XINFO STREAM k", "XPENDING k g", "XAUTOCLAIM k g c 0 0",
    "GEORADIUS k 0 0 1 m", "GEORADIUS k 0 0 1 m STORE d", "GEORADIUSBYMEMBER k a 1 m STOREDIST d", "GEOSEARCHSTORE d k BYRADIUS 1 m",
]
#: Commands that only Apus has.
OWN = {"cluster|autopilot", "cluster|drain", "cluster|everywhere", "cluster|plan", "cluster|events", "cluster|subscribe-topology", "cluster|transactions", "cluster|relay", "cluster|clock", "hotkeys|sample", "cluster|unsubscribe-topology", "metrics"}
#: Only Redis Enterprise has it.
OWN |= {"client|maint_notifications", "latency|requests", "memory|largekeys"}
OWN |= {"cluster|contention", "cluster|place", "cluster|recovery"}
OWN |= {"cluster|standby", "cluster|standby-batch", "cluster|standby-flush", "cluster|standby-read"}
#: Redis and Valkey have these only in Sentinel mode. test_sentinel.py compares their replies.
OWN |= {"sentinel", *(f"sentinel|{name}" for name in (
    "get-master-addr-by-name", "get-primary-addr-by-name", "master", "primary", "masters", "primaries", "replicas", "slaves",
    "sentinels", "myid", "ckquorum", "failover", "help",
))}
#: Commands that only Redis 8 has.
NEWER_IN_REDIS = {"xackdel", "xdelex", "xnack", "xcfgset", "xidmprecord", "himport", *(f"himport|{name}" for name in ("prepare", "set", "discard", "discardall", "help"))}
NEWER_IN_REDIS |= {"delex", "digest", "increx", "trimslots", "lmovem", "blmovem", "sunioncard", "sdiffcard", "hotkeys|start", "hotkeys|stop"}
NEWER_IN_REDIS |= {"zmove", "bzmove", "zmovemember"}
NEWER_IN_REDIS |= {f"ar{name}" for name in "count del delrange get getrange grep info insert lastitems len mget mset next op ring scan seek set".split()}
NEWER_IN_REDIS |= {f"v{name}" for name in "add card dim emb getattr info ismember links randmember range rem setattr sim".split()}
NEWER_IN_REDIS |= {f"json.{name}" for name in """arrappend arrindex arrinsert arrlen arrpop arrtrim clear debug debug|help debug|memory del forget get
    merge mget mset numincrby nummultby numpowby objkeys objlen resp set strappend strlen toggle type""".split()}
NEWER_IN_REDIS |= {f"ft.{name}" for name in """del get mget _definition _restoreifnx dictadd dictdel dictdump drop _dropifx spellcheck
    _aliasaddifnx _aliasdelifx _alterifnx _createifnx _dropdocuments _dropindexifx _list aggregate
    aliasadd aliasdel aliaslist aliasupdate alter config create cursor dropindex explain explaincli hybrid info profile search sugadd
    sugdel sugget suglen syndump synupdate tagvals""".split()}
NEWER_IN_REDIS |= {f"_ft.{name}" for name in "_aliasaddifnx _aliasdelifx _alterifnx _createifnx _dropifx _dropindexifx _restoreifnx aliasupdate dictadd dictdel synupdate".split()}
NEWER_IN_REDIS |= {f"{family}.{name}" for family, names in {
    "bf": "add card debug exists info insert loadchunk madd mexists reserve scandump",
    "cf": "add addnx compact count del exists info insert insertnx loadchunk mexists reserve scandump",
    "cms": "incrby info initbydim initbyprob merge query", "topk": "add count incrby info list query reserve",
    "tdigest": "add byrank byrevrank cdf create info max merge min quantile rank reset revrank trimmed_mean",
    "ts": "add alter create createrule decrby del deleterule get incrby info madd mget mrange mrevrange queryindex range revrange",
}.items() for name in names.split()}
NEWER_IN_REDIS |= {"cluster|migration"}
NEWER_IN_REDIS |= {f"s{name}" for name in "addex expire pexpire expireat pexpireat ttl pttl expiretime pexpiretime persist".split()}
NEWER_IN_REDIS |= {"bitconvert", "bitroarop", "bless", *(f"bless|{name}" for name in ("set", "clear", "get", "scan", "help"))}
#: Commands that Valkey has from 9.2 on.
NEWER_IN_VALKEY = {"hotkeys", "hotkeys|get", "hotkeys|reset", "hotkeys|help"}
NEWER_IN_VALKEY |= {f"acl|{name}" for name in ("setrole", "getrole", "delrole", "roles", "digest")}
#: Facts that may differ from those of the server that the command is compared with.
DIFFERENT = {
    "cluster|forget": {"arity"},  # Apus accepts more arguments.
    "exec": {"arity"},  # It takes the conditions of Valkey 9.2.
    "client|setname": {"flags"},  # As in Redis, it is refused while a script is slow.
    "move": {"arity"},  # Valkey 9.2 has added REPLACE.
    "hgetex": {"key specifications"},  # Valkey 9.1.2 has one more flag, and so has Apus.
    # They work during loading, as in Valkey.
    **{f"cluster|{name}": {"flags"} for name in ("info", "myid", "nodes", "shards", "slots")},
}

VALKEY_SAMPLES = [
    "MSETEX 2 a 1 b 2", "MSETEX 2 a 1", "MSETEX x a 1", "MSETEX 0 a 1", "MSETEX -1 a 1", "MSETEX 1 a 1 EX 10", "DELIFEQ k v",
    "SET k v IFEQ x", "SET k v IFEQ get", "DBSIZE", "GET", "OBJECT", "XGROUP",
]


#: Commands that have fewer forms in Redis 7.0 than in Valkey and Apus.
WIDER_IN_VALKEY = {"cluster|replicate", "script|debug", "script|exists", "script|flush", "zrank", "zrevrank"}
#: Commands whose facts have changed since Redis 7.0, in the same way in Redis 8.8 and in Valkey.
CHANGED_IN_BOTH = {
    "acl|deluser", "acl|save", "acl|setuser", "blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin", "client|setname",
    "command|getkeys", "command|getkeysandflags", "config|resetstat", "config|rewrite", "latency|reset", "msetnx", "randomkey", "scan",
    "sinterstore", "wait",
}


@pytest.fixture(scope="module")
def valkey(lasting):
    return lasting("valkey")


def facts(info):
    """Returns a reply to COMMAND INFO without its texts, and with unordered parts sorted."""
    name, arity, flags, first, last, step, categories, tips, keys, subcommands = info
    return {
        "name": name, "arity": arity, "flags": sorted(flags), "keys": (first, last, step),
        "categories": sorted(categories), "tips": sorted(tips), "types": [type(part).__name__ for part in info],
        "key specifications": [
            {field: sorted(value) if field == b"flags" else value for field, value in specification if field != b"notes"}
            for specification in keys
        ],
    }


def documented(docs):
    """Returns the facts of COMMAND DOCS. Of the complexity, only the O(…) terms are compared."""
    entry = dict(docs)
    orders = re.findall(rb"O\((?:[^()]|\([^()]*\))*\)", entry.get(b"complexity", b""))
    return {"since": entry.get(b"since"), "group": entry.get(b"group"), "orders": set(orders)}


def all_facts(wire, name):
    """Returns the compared facts of a command, or None if the server does not have it."""
    info = wire.call("COMMAND", "INFO", name)[0]
    if isinstance(info, Null):
        return None
    return facts(info) | documented(wire.call("COMMAND", "DOCS", name)[0][1])


def names_of(info):
    return [info[0]] + [subcommand[0] for subcommand in info[9]]


def test_facts_are_the_same_as_in_the_real_servers(server, peer, valkey):
    with server.wire() as ours, peer.wire() as redis, valkey.wire() as newer:
        for wire in (ours, redis, newer):
            wire.call("HELLO", "3")
        found = []
        for name in sorted(name.decode() for info in ours.call("COMMAND") for name in names_of(info)):
            if name in OWN | NEWER_IN_REDIS | NEWER_IN_VALKEY:
                continue
            our, their = all_facts(ours, name), None if name in WIDER_IN_VALKEY | CHANGED_IN_BOTH else all_facts(redis, name)
            forgiven = set()
            if their is None:
                # Redis is no reference here. Valkey uses another RESP type for an empty list of subcommands.
                their, forgiven = all_facts(newer, name), {"types"}
            if their is None:
                found.append(f"{name}: neither Redis nor Valkey has it")
                continue
            found += [
                f"{name}: {field}: ours {our[field]!r}, theirs {their[field]!r}"
                for field in our
                if our[field] != their[field] and field not in forgiven | DIFFERENT.get(name, set())
            ]

    assert not found, "\n".join(found)


@pytest.mark.apus_only
@pytest.mark.parametrize("name, arity, flags, since", [
    ("xnack", -7, ["fast", "write"], b"8.8.0"), ("xcfgset", -2, ["fast", "write"], b"8.6.0"), ("xidmprecord", 5, ["denyoom", "fast", "write"], b"8.6.2"),
    ("xdelex", -5, ["fast", "write"], b"8.2.0"), ("xackdel", -6, ["fast", "write"], b"8.2.0"),
])
def test_facts_of_newer_stream_commands_are_the_documented_ones(server, name, arity, flags, since):
    with server.wire() as wire:
        wire.call("HELLO", "3")
        found = all_facts(wire, name)

    assert (found["arity"], found["flags"], found["keys"], found["since"], found["group"]) == (arity, flags, (1, 1, 1), since, b"stream")
    assert found["categories"] == ["@fast", "@stream", "@write"]


def test_facts_of_cluster_migration_are_those_of_redis_8(server, start):
    with server.wire() as ours, start("redis8").wire() as theirs:
        for wire in (ours, theirs):
            wire.call("HELLO", "3")

        assert all_facts(ours, "cluster|migration") == all_facts(theirs, "cluster|migration")


def picked(node, line):
    """Returns the keys of a command line with their flags, sorted."""
    with node.wire() as wire:
        keys = wire.call("COMMAND", "GETKEYS", *line.split())
        reply = wire.call("COMMAND", "GETKEYSANDFLAGS", *line.split())
    return keys, reply if isinstance(reply, Error) else [(key, sorted(flags)) for key, flags in reply]


@pytest.mark.parametrize("line", SAMPLES)
def test_keys_are_the_same_as_in_redis(server, peer, line):
    assert picked(server, line) == picked(peer, line)


@pytest.mark.parametrize("line", VALKEY_SAMPLES)
def test_keys_are_the_same_as_in_valkey(server, valkey, line):
    assert picked(server, line) == picked(valkey, line)


#: Fields with free text, which `comparable` omits.
PROSE = {b"summary", b"complexity", b"notes"}
#: Arguments that Valkey does not have: those of Apus, and those of Redis 8.
OWN_ARGUMENTS = {
    "cluster|forget": {b"everywhere"}, "cluster|meet": {b"force"},
    "xadd": {b"references", b"idempotency"}, "xtrim": {b"references"}, "xreadgroup": {b"min-idle-time", b"maxcount", b"maxsize"},
    "xread": {b"maxcount", b"maxsize"}, "move": {b"replace"},
    "bitop": {b"diff", b"diff1", b"andor", b"one"},
    "exec": {b"condition"},
    **{f"commandlog|{name}": {b"slow-request"} for name in ("get", "len", "reset")},
    "set": {b"ifne-value", b"ifdeq-digest", b"ifdne-digest"},
    **{name: {b"count"} for name in ("zunion", "zinter", "zunionstore", "zinterstore")},
}
#: The versions of the arguments that Valkey does not have.
OWN_HISTORY = {"set": [b"8.4.0"], "xadd": [b"8.2.0", b"8.6.0"], "xtrim": [b"8.2.0"], "xreadgroup": [b"8.4.0", b"8.10.0"]}
OWN_HISTORY |= {"xread": [b"8.10.0"], "move": [b"9.2.0"]}
OWN_HISTORY |= {name: [b"9.2.0"] for name in ("exec", "acl|setuser", "acl|getuser")}
#: Changes in Valkey that Apus does not have.
HISTORY_NOT_TOLD = {
    ("cluster|count-failure-reports", b"9.0.0"): "reports about a node that has failed already count here, as in Redis",
}


def comparable(reply):
    """Returns a reply with the types of all parts, sorted if it has no order, and without free text."""
    match reply:
        case Map():
            return "map", [(key, comparable(value)) for key, value in reply if key not in PROSE]
        case Set():
            return "set", sorted((comparable(part) for part in reply), key=repr)
        case list():
            return "array", [comparable(part) for part in reply]
    return type(reply).__name__, reply


def without_intended_differences(name, arguments):
    """Returns arguments as in COMMAND DOCS with RESP3, without the intended differences."""
    # Valkey 9.1 calls the weights and increments of scores integers.
    ignored = {(b"weight", b"type"), (b"increment", b"type")} if name.startswith("z") else set()
    return [
        Map(
            (key, without_intended_differences(name, value) if key == b"arguments" else value)
            for key, value in argument
            if (argument[0][1], key) not in ignored
        )
        for argument in arguments
        if argument[0][1] not in OWN_ARGUMENTS.get(name, set())
    ]


def docs_of(wire, name):
    """Returns the fields of COMMAND DOCS as pairs in their order, or None if the command does not exist."""
    reply = wire.call("COMMAND", "DOCS", name)
    if not reply:
        return None
    entry = reply[0][1] if isinstance(reply, Map) else reply[1]
    return list(entry) if isinstance(entry, Map) else list(zip(entry[::2], entry[1::2]))


@pytest.fixture(params=["2", "3"], ids=["RESP2", "RESP3"])
def documentation(request, server, valkey):
    """The documentation of the commands that both servers have: (ours, Valkey's) by name."""
    with server.wire() as ours, valkey.wire() as theirs:
        for wire in (ours, theirs):
            wire.call("HELLO", request.param)
        names = sorted(name.decode() for info in ours.call("COMMAND") for name in names_of(info))
        pairs = {name: (docs_of(ours, name), docs_of(theirs, name)) for name in names}
    found = {name: pair for name, pair in pairs.items() if pair[1]}
    assert len(found) > 150
    return found


@pytest.mark.apus_only
def test_documentation_has_the_same_fields_as_in_valkey(documentation):
    # Fields that only one server has. Valkey lacks the complexity of XREAD, which Redis has. For the histories, see
    # `OWN_HISTORY` and `HISTORY_NOT_TOLD`.
    one_sided = {("xread", b"complexity"), ("xreadgroup", b"history"), ("cluster|count-failure-reports", b"history")}
    one_sided |= {("exec", b"history"), ("exec", b"arguments")}
    one_sided |= {("xread", b"history"), ("move", b"history")}
    fields = {
        name: [[key for key, _ in told_by if (name, key) not in one_sided] for told_by in pair] for name, pair in documentation.items()
    }
    found = {name: pair for name, pair in fields.items() if pair[0] != pair[1]}

    assert not found


@pytest.mark.apus_only
@pytest.mark.parametrize("field", [b"doc_flags", b"deprecated_since", b"replaced_by"])
def test_deprecations_are_the_same_as_in_valkey(documentation, field):
    found = {
        name: (dict(our).get(field), dict(their).get(field))
        for name, (our, their) in documentation.items()
        if comparable(dict(our).get(field)) != comparable(dict(their).get(field))
    }

    assert [name for name, (our, _) in documentation.items() if field in dict(our)]
    assert not found


@pytest.mark.apus_only
def test_history_has_the_versions_of_valkey_but_its_own_texts(documentation):
    found, same_words = {}, {}
    for name, (our, their) in documentation.items():
        our, their = dict(our).get(b"history", []), dict(their).get(b"history", [])
        told_by_valkey = [version for version, _ in their if (name, version) not in HISTORY_NOT_TOLD]
        versions = [version for version, _ in our]
        if versions != told_by_valkey + OWN_HISTORY.get(name, []) or our and their and type(our) is not type(their):
            found[name] = (our, their)
        same_words[name] = [change for _, change in our if not change or change in [text for _, text in their]]

    assert not found
    assert not any(same_words.values())


@pytest.mark.apus_only
def test_arguments_are_the_same_as_in_valkey(documentation):
    found = {}
    for name, (our, their) in documentation.items():
        our, their = dict(our).get(b"arguments", []), dict(their).get(b"arguments", [])
        if our and not isinstance(our[0], Map):
            our, their = ([as_map(argument) for argument in arguments] for arguments in (our, their))
        our, their = without_intended_differences(name, our), without_intended_differences(name, their)
        if comparable(our) != comparable(their):
            found[name] = (our, their)

    assert not found, "\n".join(f"{name}: ours {our}\n    theirs {their}" for name, (our, their) in found.items())


def as_map(argument):
    """Returns an argument of RESP2, which is a flat array, in the form of RESP3. Its flags become a set."""
    inner = {b"arguments": lambda value: [as_map(one) for one in value], b"flags": Set}
    return Map((key, inner.get(key, lambda value: value)(value)) for key, value in zip(argument[::2], argument[1::2]))


@pytest.mark.parametrize("container", ["CLIENT", "CLUSTER", "COMMAND", "CONFIG", "DEBUG", "LATENCY", "MEMORY", "OBJECT", "SLOWLOG", "XGROUP", "XINFO"])
def test_help_shows_the_arguments_of_each_subcommand(server, container):
    lines = server.call(container, "HELP")
    shown = {line.split()[0]: line for line in lines[1::2] if line[:1].isalpha()}

    assert lines[0].startswith(container)
    if container == "CLUSTER":
        assert shown["MEET"] == "MEET <ip> <port> [<cluster-bus-port>] [FORCE]"
        assert shown["ADDSLOTSRANGE"] == "ADDSLOTSRANGE <start-slot> <end-slot> [<start-slot> <end-slot> ...]"
        assert shown["RESET"] == "RESET [HARD | SOFT]"
        assert shown["SETSLOT"] == "SETSLOT <slot> <IMPORTING <node-id> | MIGRATING <node-id> | NODE <node-id> | STABLE> [TIMEOUT <timeout>]"


@pytest.mark.apus_only
@pytest.mark.parametrize("kind", ["redis", "valkey"])
def test_only_the_commands_that_load_modules_are_missing(start, kind):
    missing = set(start(kind).call("COMMAND", "LIST")) - set(start("apus").call("COMMAND", "LIST"))

    assert missing == {b"module|load", b"module|loadex", b"module|unload"}
