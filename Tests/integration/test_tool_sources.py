"""`apus cluster import` and `restore` take plain files and Sentinels, and bring or name all that is beside the keys."""

import gzip
import signal

import pytest

import tool
from fleets import SECRET
from module_files import fields, index, module_data, module_value, rdb_file
from nodes import ROOT
from test_tool_proofs import LIBRARY, QUICK_SYNC, follow
from tool import form, run
from wire import wait_for

pytestmark = pytest.mark.apus_only


def send(node, *lines):
    with node.wire() as wire:
        return wire.pipeline([line.split() for line in lines])


def saved(node, *lines):
    send(node, *lines, "SAVE")
    return node.folder / "dump.rdb"


@pytest.fixture(scope="module")
def nodes(lasting):
    return form(lasting, 2, *SECRET, workers=2)


@pytest.mark.parametrize("verb", ["import", "restore"])
def test_files_of_several_servers_are_loaded_together(start, nodes, verb):
    sources = [start(kind) for kind in ("redis", "redis8", "valkey", "apus")]
    sources[1].call("FUNCTION", "LOAD", LIBRARY.format("first", 42))
    files = [saved(node, f"HSET {node.kind} a 1", f"RPUSH {node.kind}:list a b", "SET same 1") for node in sources]

    output = run(verb, *files, "--node", nodes[0], "--flush", "--yes").stdout

    assert "Restored 9 keys, and compared them" in output and "Users are not copied" in output
    assert tool.contents(nodes) == {key: value for node in sources for key, value in tool.contents([node]).items()}
    assert nodes[1].call("FCALL", "answer", 0) == 42


def test_a_file_of_redis_stack_brings_its_indexes(nodes):
    done = run("import", ROOT / "Tests/answers/stack.rdb", "--node", nodes[0], "--flush", "--yes")

    assert "Compared the definition of the index" in done.stdout and nodes[1].call("FT._LIST")


def test_no_key_is_deleted_for_a_bad_file(start, nodes, tmp_path):
    good = saved(start(), "SET key 1")
    whole, values = good.read_bytes(), tool.fill(nodes[0], 10)
    cases = {
        "ends too early": whole[:-9],
        "CRC error": whole.replace(b"key", b"kex"),
        "compressed with gzip": gzip.compress(whole),
        "append-only file": whole + b"*2\r\n$3\r\nDEL\r\n$3\r\nkey\r\n",
        'The key "key" differs': saved(start(), "SET key 2").read_bytes(),
        "--skip-module-data": rdb_file(module_value(b"g", "graphdata", 1, fields(1))),
    }
    for message, content in cases.items():
        (tmp_path / "bad").write_bytes(content)
        assert message in run("import", good, tmp_path / "bad", "--node", nodes[0], "--flush", "--yes", code=1).stderr
    for message, path in ("No such file", "missing.rdb"), ("no regular file", "/dev/stdin"):
        assert message in run("import", path, "--node", nodes[0], "--flush", "--yes", code=1).stderr
    assert tool.strings(nodes) == values


def test_the_plan_names_what_is_skipped(nodes, tmp_path):
    indexes = module_data("ft_index0", 26, fields(2) + index(b"odd", language=999) + index(b"words"))
    keys = [module_value(b"graph", "graphdata", 1, fields(1)), module_value(b"bad", "CMSk-TYPE", 0, fields(0))]
    (tmp_path / "file").write_bytes(rdb_file(indexes, *keys, b"\0\1a\1b"))

    output = run("import", tmp_path / "file", "--node", nodes[0], "--flush", "--yes", "--skip-module-data").stdout

    assert all(text in output for text in ("'odd'", '"graph"', '"bad"', "Restored 1 key,"))
    assert len(nodes[1].call("FT._LIST")) == 1


def test_no_key_is_deleted_if_the_cluster_cannot_take_an_index(start):
    source, targets = start("apus", *QUICK_SYNC), form(start, 2)
    file, values = saved(source, "FT.CREATE notes SCHEMA body TEXT"), tool.fill(targets[0], 10)

    for origin in file, source:
        error = run("import", origin, "--node", targets[0], "--flush", "--yes", code=1).stderr
        assert 'would refuse the index "notes"' in error and tool.strings(targets) == values


def test_an_index_of_the_same_name_gets_the_definition_of_the_source(start, nodes):
    source = start()
    lines = ["FT.CREATE notes SCHEMA a TEXT b TAG", "FT.ALIASADD all notes", "FT.SYNUPDATE notes 1 tern swift"]
    lines += ["FT.ALTER notes SCHEMA ADD sortable NUMERIC", "FT.SYNUPDATE notes 2 a SKIPINITIALSCAN"]
    file = saved(source, *lines, "FT.DICTADD birds tern")
    assert send(nodes[0], "FT._DROPINDEXIFX notes", "FT.CREATE notes SCHEMA a TEXT")[1] == "OK"

    assert 'Drop the index "notes"' in run("restore", file, "--node", nodes[0], "--yes").stdout

    questions = ["FT._DEFINITION notes", "FT.SYNDUMP all", "FT.DICTDUMP birds"]
    assert all(send(node, *questions) == send(source, *questions) for node in nodes)
    assert "Drop the index" not in run("restore", file, "--node", nodes[0], "--dry-run").stdout


@pytest.mark.parametrize("options", [[], ["--no-verify"]])
def test_an_import_repairs_indexes_and_rules(start, options):
    source, (node,) = start("apus", *QUICK_SYNC), form(start, 1)
    send(source, *[f"TS.CREATE {key}" for key in ("{a}raw", "{a}sums", "far")], "FT.CREATE notes SCHEMA a TEXT")
    send(source, *[f"TS.CREATERULE {{a}}raw {key} AGGREGATION sum 10" for key in ("{a}sums", "far")])
    assert 'from "{a}raw" to "far"' in run("import", source, "--node", node, "--dry-run").stdout
    process = follow(source, node, "--until-idle", *options)

    tool.pause(process)
    send(node, "TS.DELETERULE {a}raw {a}sums", "FT.SYNUPDATE notes 1 tern swift")
    send(source, "TS.MADD {a}raw 1 1 {a}raw 11 2", "FT.ALTER notes SCHEMA ADD b TAG")
    process.send_signal(signal.SIGCONT)

    output = process.communicate(timeout=60)[0]
    assert process.returncode == 0 and "1 compaction rule will rest" in output, output
    questions = ["TS.RANGE far - +", "TS.ADD {a}raw 21 3", "TS.RANGE {a}sums - +", "FT._DEFINITION notes"]
    assert send(node, *questions) == send(source, *questions)


def test_an_import_compares_a_key_again_after_its_repair(start):
    source, (node,) = start("redis8", *QUICK_SYNC), form(start, 1)
    source.call("SET", "key", 1)
    process = follow(source, node, "--until-idle")

    with node.wire() as wire:
        while process.poll() is None:
            wire.call("INCR", "key")

    assert process.returncode == 1 and "still differs from the source: 1 key" in process.communicate()[0]


def test_users_and_directives_that_the_cluster_lacks_are_named(start, tmp_path):
    (source,), (node,) = form(start, 1, "--ts-duplicate-policy", "last"), form(start, 1)
    send(source, *[f"ACL SETUSER {name} on >secret ~* +get" for name in ("absent", "other", "same")])
    send(node, "ACL SETUSER same on >secret ~* +get", "ACL SETUSER other on >secret ~* +set")
    run("backup", tmp_path, "--node", source)

    output = run("import", source, "--node", node, "--until-idle", "--yes").stdout

    assert output.count(": absent, other.") == output.count(": ts-duplicate-policy last.") == 2
    assert ": absent." in run("restore", tmp_path, "--node", node, "--dry-run").stdout


def test_a_sentinel_names_the_source(start, nodes, tmp_path):
    source, other, sentinel = start("redis8", *QUICK_SYNC), start("redis8"), start("redis8", start=False)
    source.call("SET", "stored:1", 1)
    (tmp_path / "conf").write_text(f"port {sentinel.port}\nsentinel monitor main 127.0.0.1 {source.port} 1\n")
    sentinel.options = [str(tmp_path / "conf"), "--sentinel"]
    sentinel.launch()
    wait_for(lambda: "+monitor" in sentinel.log())

    run("import", sentinel, "--node", nodes[0], "--flush", "--until-idle", "--yes")

    assert tool.strings(nodes) == {"stored:1": "1"}
    sentinel.call("SENTINEL", "MONITOR", "second", *other.address, 1)
    assert f"second at 127.0.0.1:{other.port}" in run("import", sentinel, "--node", nodes[0], code=1).stderr


def test_the_plan_knows_the_series_of_a_rule_after_a_rename(start, nodes):
    lines = [f"TS.CREATE {key}" for key in ("{a}raw", "{a}sums", "far")]
    lines += [f"TS.CREATERULE {{a}}raw {key} AGGREGATION sum 10" for key in ("{a}sums", "far")]
    file = saved(start(), *lines, "RENAME far {a}near", "RENAME {a}sums away")

    plan = run("import", file, "--node", nodes[0], "--dry-run").stdout

    assert "1 compaction rule will rest" in plan and 'from "{a}raw" to "away"' in plan


def test_an_alias_of_two_indexes_is_named_before_any_change(start, nodes):
    files = [saved(start(), f"FT.CREATE {name} SCHEMA a TEXT", f"FT.ALIASADD both {name}") for name in "xy"]
    run("import", files[0], "--node", nodes[0], "--flush", "--yes")

    assert '"both" stands for two' in run("import", *files, "--node", nodes[0], "--dry-run", code=1).stderr
    assert 'Take the alias "both"' in run("import", files[1], "--node", nodes[0], "--dry-run").stdout


def test_a_flush_of_the_source_removes_its_indexes(start, nodes):
    source = start("apus", *QUICK_SYNC)
    send(source, "FT.CREATE gone SCHEMA a TEXT")
    process = follow(source, nodes[0], "--flush", "--until-idle")

    source.call("FLUSHALL")

    assert process.wait(60) == 0 and nodes[1].call("FT._LIST") == []
