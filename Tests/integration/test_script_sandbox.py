"""Scripts that try to leave the sandbox, influence later scripts, or crash the server. The CVEs are those of Redis."""

import pytest

from wire import Error

pytestmark = pytest.mark.apus_only
WORKERS = [1]
READ_ONLY = "Attempt to modify a readonly table"

#: For each attack: the script, and a part of the expected error.
ATTACKS = {
    **{
        f"CVE-2022-0543 {name}": (f"return {name}", "nonexistent global")
        for name in "package require module io debug jit ffi dofile loadfile getfenv setfenv".split()
    },
    "CVE-2022-0543 os": ("os.execute('true')", "a nil value"),
    "CVE-2024-46981": ("newproxy(true)", "nonexistent global"),
    "CVE-2025-46817": ("return {unpack({1}, -2^31, 2^31 - 1)}", "too many results"),
    "CVE-2025-46818": ("getmetatable('').__index = {}", READ_ONLY),
    "CVE-2025-46818 library": ("getmetatable('').__index.len = nil", READ_ONLY),
    "CVE-2025-46819": ("assert(loadstring(string.rep('=', 2^24 + 1)))", "source is longer"),
    "CVE-2022-24735 rawset": ("rawset(_G, 'x', 1)", READ_ONLY),
    "CVE-2022-24735 insert": ("table.insert(redis, 1)", READ_ONLY),
    "CVE-2022-24735 pairs": ("local _, content = pairs(redis) content.call = nil", READ_ONLY),
    "CVE-2022-24736": ("rawset(getmetatable(_G), '__index', 1)", READ_ONLY),
    "CVE-2022-24834 cjson": ("local t = string.rep('x', 1e6) for i = 1, 15 do t = {t, t} end cjson.encode(t)", "not enough memory"),
    "CVE-2022-24834 cmsgpack": ("local t = string.rep('x', 1e6) for i = 1, 15 do t = {t, t} end cmsgpack.pack(t)", "not enough memory"),
    "assigning to a global": ("redis = nil", READ_ONLY),
    "assigning to a new global": ("x = 1", READ_ONLY),
    "defining a global function": ("function type() end", READ_ONLY),
    "assigning among locals": ("local a, b a, type, b = 1, 2, 3", READ_ONLY),
    "assigning in an inner function": ("local function f() return function() type = nil end end f()()", READ_ONLY),
    "assigning in a coroutine": ("coroutine.wrap(function() type = nil end)()", READ_ONLY),
    "assigning in loaded text": ("loadstring('type = nil')()", READ_ONLY),
    "assigning in text that a coroutine loads": ("coroutine.wrap(function() loadstring('type = nil')() end)()", READ_ONLY),
    "assigning through _G": ("_G.type = nil", READ_ONLY),
    "assigning after many instructions": ("local t = {}" + "".join(f"\nt.f{n} = {n}.5" for n in range(9000)) + " type = t", READ_ONLY),
    "bytecode": ("assert(loadstring(string.dump(function() end)))", "unexpected symbol"),
    "numbers of the FFI": ("return 1LL", "malformed number"),
    "numbers of the FFI after a first line": ("assert(loadstring(\"#'\\nreturn 1i --'\"))", "unexpected symbol"),
    "large string": ("return string.rep('x', 2^30)", "not enough memory"),
    "many tables": ("local t while true do t = {t} end", "not enough memory"),
    "large replacement": ("string.rep('x', 1e4):gsub('x', function() return string.rep('y', 1e6) end)", "not enough memory"),
    "large result": ("local t = string.rep('x', 1e5) for i = 1, 50 do t = {t, t} end return t", "exceeds 'script-memory-limit'"),
    "recursion": ("local function f() return 1 + f() end f()", "stack overflow"),
    "recursion of coroutines": ("local function f() pcall(coroutine.wrap(f)) end f()", "C stack overflow"),
    "recursion of gsub": ("local function f() ('x'):gsub('x', f) end f()", "stack overflow"),
    "recursion of sort": ("local function f() table.sort({1, 2}, f) end f()", "stack overflow"),
    "sort as its own comparison": (
        "local s, t = table.sort local function f() coroutine.wrap(s)(t, s) end t = {f, {1, 2}} "
        "for i = 1, 5000 do t = {s, t} end f()", "stack overflow"),
    "recursion with commands": ("local function f() cjson.decode('[[[[1]]]]') f() end f()", "stack overflow"),
    "deep JSON": ("cjson.decode_max_depth(1e9) cjson.decode(string.rep('[', 1e6))", "too many nested"),
    "deep MessagePack": ("cmsgpack.unpack(string.rep('\\145', 1e6))", "stack overflow"),
    "many results": ("cmsgpack.unpack(string.rep('\\1', 1e6))", "stack overflow"),
    "deep pattern": ("string.find(string.rep('a', 1e5), string.rep('a?', 1e5))", "pattern too complex"),
    "deep source": ("assert(loadstring('return ' .. string.rep('(', 1e5)))", "syntax levels"),
}


@pytest.fixture(scope="module")
def node(lasting):
    return lasting("apus", "--script-memory-limit", "100mb")


@pytest.mark.parametrize("name", ATTACKS)
def test_an_attack_ends_with_an_error(node, name):
    script, error = ATTACKS[name]
    reply = node.call("EVAL", script, 0)
    assert isinstance(reply, Error) and error in reply
    assert node.call("EVAL", "return redis.call('ECHO', ('x'):len())", 0) == b"1"
    assert node.client().info("memory")["used_memory_lua"] < 30 << 20


def test_inserting_far_from_the_end_of_a_table(node):
    script = "local t = {'a'} table.insert(t, 1, 'b') table.insert(t, -1e6, 'c') return {t[-1e6], t[2], t[3], t[1]}"
    assert node.call("EVAL", script, 0) == [b"c", b"b", b"a"]


def test_a_script_does_not_change_the_mode_of_its_client(start):
    with start("apus", cluster=True).wire() as wire:
        assert wire.call("EVAL", "return redis.call('READONLY')", 0) == "OK"
        assert b" flags=N " in wire.call("CLIENT", "INFO")


def test_collecting_garbage_while_a_source_is_read(node):
    """CVE-2025-49844."""
    script = """
        local pieces, index = {'error', '("text")'}, 0
        local f = load(function() collectgarbage() index = index + 1 return pieces[index] end, '=' .. string.rep('n', 5))
        collectgarbage()
        return select(2, pcall(f))"""
    assert node.call("EVAL", script, 0) == b"nnnnn:1: text"


def test_the_smallest_width_of_tohex(node):
    """CVE-2024-31449: Redis wrote beyond its buffer of eight digits."""
    assert node.call("EVAL", "return #bit.tohex(65535, -2147483648)", 0) <= 8


@pytest.mark.parametrize("script", ["return redis.error_reply(ARGV[1])", "error(ARGV[1])", "return {ok = ARGV[1]}"])
def test_line_breaks_cannot_forge_replies(node, script):
    """CVE-2025-67733."""
    with node.wire() as wire:
        assert wire.pipeline([("EVAL", script, 0, "X a\r\n+forged"), ("PING",)])[1] == "PONG"


def test_settings_end_with_the_script(node):
    node.call("EVAL", "cjson.encode_max_depth(1) redis.setresp(3) redis.call('SELECT', 1)", 0)
    assert node.call("EVAL", "return {cjson.encode({{1}}), redis.call('GET', 'none') == false}", 0) == [b"[[1]]", 1]


def test_the_reply_for_a_weak_table_is_complete(node):
    script = """
        local weak, kept, large = setmetatable({}, {__mode = 'v'}), {}, {}
        for i = 1, 500 do large[i] = {} end
        for i = 1, 100 do kept[i] = {large} weak[i] = kept[i] end
        local result = {map = weak}
        for i = 1, 60 do result = {result} end
        collectgarbage()
        return result"""
    with node.wire() as wire:
        assert wire.pipeline([("EVAL", script, 0), ("PING",)])[1] == "PONG"
