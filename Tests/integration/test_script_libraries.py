"""The Lua libraries written in Swift (string patterns, cjson, cmsgpack, struct) behave as in Valkey for random inputs.
"""

import random

import pytest

import differential

WORKERS = [1]
LIMITS = []
CALLS = 25 * differential.ROUNDS

#: Lua code that describes the results of a call as a text, with sorted tables.
SHOW = """
    local function show(value)
        if type(value) == 'number' then
            if value - value ~= 0 then return value ~= value and 'nan' or tostring(value) end
            -- LuaJIT rounds ties of decimal digits in another way (docs/scripts.md), so the exact bits are shown.
            local fraction, exponent = math.frexp(value)
            return string.format('%.0f*2^%d', fraction * 2^53, exponent - 53)
        end
        if type(value) == 'userdata' then return 'null' end
        if type(value) ~= 'table' then return type(value) .. ' ' .. tostring(value) end
        local parts = {}
        for key, item in pairs(value) do parts[#parts + 1] = redis.sha1hex(show(key)):sub(1, 4) .. '=' .. show(item) end
        table.sort(parts)
        return '{' .. table.concat(parts, ', ') .. '}'
    end
    local function all(iterator) local found = {} for a, b in iterator do found[#found + 1] = {a, b} end return found end
    -- C does not define the result for such a length (docs/internals/differences.md), so Valkey is no reference.
    local function has_huge_length(format, ...)
        for position in format:gmatch('()c0') do
            local before = {pcall(struct.unpack, format:sub(1, position - 1), ...)}
            if before[1] and (tonumber(before[#before - 1]) or 0) >= 2^64 then return true end
        end
    end
"""
NUMBERS = ["0", "1", "-1", "-33", "127", "128", "-129", "255", "65536", "-2^31", "2^32", "2^53", "0.5", "0.1", "1e14", "-1e15"]


def pieces(source, choices, most):
    return "".join(source.choices(choices, k=source.randint(0, most))).encode("latin-1")


def value(source, depth=3):
    """Returns a random Lua expression. A table has at most one explicit key, because only Apus encodes keys in sorted
    order.
    """
    if depth == 0 or source.random() < 0.5:
        return source.choice([*NUMBERS, "1/0", "true", "nil", "ARGV[1]", "ARGV[1]:rep(40)", "cjson.null", "type"])
    if source.random() < 0.5:
        return "{[%s] = %s}" % (source.choice(["'a'", "ARGV[1]", "3", "11", "0", "1.5", "true"]), value(source, depth - 1))
    return "{%s}" % ", ".join(f"{value(source, depth - 1)} or 1" for _ in range(source.choice([0, 1, 2, 3, 17])))


def patterns(source):
    items = [*"aab..()()*+-?^$[]%", "%a", "%D", "%s", "%w+", "%p", "[a-c]", "[^a]", "[%d-]", "%b()", "%f[%w]", "%1", "(a*)", "(.-)", "%z"]
    call = source.choice([
        "ARGV[1]:find(ARGV[2], ARGV[4])", "ARGV[1]:find(ARGV[2], ARGV[4], true)", "ARGV[1]:match(ARGV[2], ARGV[4])",
        "all(ARGV[1]:gmatch(ARGV[2]))", "ARGV[1]:gsub(ARGV[2], ARGV[3])", "ARGV[1]:gsub(ARGV[2], {a = 1, b = {}}, ARGV[4])",
        "ARGV[1]:gsub(ARGV[2], function(a, b) return b end)",
    ])
    return call, pieces(source, "aaabc1 ()-\0", 10), pieces(source, items, 5), pieces(source, "%%012x", 3), source.randint(-4, 6)


def json_decoding(source):
    tokens = [*'[[]]{}:,," ', '"a"', '{"a":', "1", "-2.5e3", "0x1f", "007", "nan", "-", "true", "null", "1234567890123456789"]
    escapes = ["a", "\\n", "\\/", "\\u00e4", "\\ud83d", "\\ude00", "\\u12", "\\q", "\xff", "\\u0000", "\0"]
    text = source.choice([pieces(source, tokens, 5), b"[%s]" % pieces(source, tokens, 3), b'"%s"' % pieces(source, escapes, 4)])
    return "cjson.decode(ARGV[1])", text


def encoding(source):
    call = source.choice(["cjson.encode(%s)", "cmsgpack.pack(%s)", "cmsgpack.unpack(cmsgpack.pack(%s))"])
    return call % value(source), pieces(source, 'a"/\\\n\0\x7f\xe4', 8)


def message_pack_decoding(source):
    types = [*range(0xC0, 0xE1), 0, 0, 0, 0, 1, 1, 2, 0x81, 0x92, 0x92, 0xA1, 0xFF]
    call = source.choice(["unpack(ARGV[1])", "unpack_one(ARGV[1], ARGV[2])", "unpack_limit(ARGV[1], 2, ARGV[2])"])
    return f"cmsgpack.{call}", bytes(source.choices(types, k=source.randint(0, 10))), source.randint(-1, 3)


def structures(source):
    fields = [*"bBhHlLTiIfdsx<>! #", "i3", "I2", "i40", "c2", "c0", "!2", "!3"]
    numbers = ", ".join(source.choices(NUMBERS, k=3))
    unpacking = "has_huge_length(unpack(ARGV)) or {struct.unpack(ARGV[1], ARGV[2], ARGV[3])}"
    call = source.choice([f"struct.pack(ARGV[1], {numbers})", unpacking, "struct.size(ARGV[1])"])
    return call, pieces(source, fields, 4), b"\1a" + pieces(source, "\0\1\2a\xff", 20), source.randint(0, 3)


@pytest.mark.parametrize("make", [patterns, json_decoding, encoding, message_pack_decoding, structures])
def test_random_calls(both, make):
    source = random.Random(differential.SEED)
    print("seed", differential.SEED)
    for _ in range(CALLS):
        call, *arguments = make(source)
        script = f"{SHOW} local ok, result = pcall(function() return {{{call}}} end)"
        # The line number is removed from errors, because it depends on which functions are written in Lua.
        both("EVAL", script + " return ok and show(result) or (result:gsub('^[%w_]+:%d+: ', ''))", 0, *arguments)


@pytest.mark.parametrize(
    "pattern",
    ["(a*(b*)())bc", "((a-)(b-))c%2", "(a?)(a?)(a?)aab", "(a+(b+)%1)", "(a*)b*(c", "a*)c", "(a)" * 33, "()" * 32, "()%1"],
)
def test_backtracking_restores_the_captures(both, pattern):
    script = "local found = {pcall(string.match, ARGV[1], ARGV[2])} return found[1] and found"
    for text in ["aabbbc", "aabbcaa", "aab", "abab", "a" * 40]:
        both("EVAL", script, 0, text, pattern)


@pytest.mark.parametrize("pattern", ["%a+", "%A+", "[^,]+", "(%d+)", "[a-c]*", "(%a+),?"])
def test_patterns_match_long_runs(both, pattern):
    text = "".join("a" * count + "," + "1" * count for count in (255, 256, 257, 600))
    script = "local all = {} for part in ARGV[1]:gmatch(ARGV[2]) do all[#all + 1] = #part end return all"
    both("EVAL", script, 0, text, pattern)


def test_iterators_of_gmatch_are_independent(both):
    script = """
        local one, other = ('a=1 b=2'):gmatch('(%a)=(%d)'), string.gmatch(12345, '%d%d')
        collectgarbage()
        local nested = ('x=1 y=2'):gsub('(%a)=(%d)', function(name, digit) return name .. one() .. other() .. digit end)
        return {nested, select('#', one()), select('#', one()), tostring(pcall(string.gmatch, {}, 'a'))}"""
    both("EVAL", script, 0)


def test_equal_tables_have_equal_encodings(server):
    table = "{b = 1, a = {y = 1, x = 2}, c = 3}"
    assert server.call("EVAL", f"return cjson.encode({table})", 0) == b'{"a":{"x":2,"y":1},"b":1,"c":3}'
    assert server.call("EVAL", "return cmsgpack.pack({b = 1, a = 2})", 0) == b"\x82\xa1a\x02\xa1b\x01"


@pytest.mark.apus_only
@pytest.mark.parametrize("length", ["2^63", "2^64", "1e300", "1/0"])
def test_struct_refuses_a_string_with_a_huge_length(server, length):
    assert "data string too short" in server.call("EVAL", f"return {{struct.unpack('dc0', struct.pack('d', {length}))}}", 0)


def test_settings_of_cjson(both):
    for script in [
        "json.encode_sparse_array(true) return json.encode({[20] = 1})", "return {json.encode_sparse_array()}",
        "json.encode_number_precision(3) return {json.encode(12345), cjson.encode(12345)}",
        "json.encode_invalid_numbers('null') return json.encode({1/0})",
        "json.decode_invalid_numbers(false) return {pcall(json.decode, '0x1')}",
        "json.decode_max_depth(1) return {pcall(json.decode, '[[]]')}",
    ]:
        both("EVAL", f"local json = cjson.new() {script}", 0)


@pytest.mark.apus_only
def test_os_clock_returns_the_cpu_seconds_of_the_process(server):
    script = "local start = os.clock() for _ = 1, 1e6 do if os.clock() > start + 0.1 then return tostring(os.clock()) end end"
    before = server.cpu_seconds()

    seconds = float(server.call("EVAL", script, 0))

    assert before + 0.1 <= seconds <= server.cpu_seconds() + 0.05
