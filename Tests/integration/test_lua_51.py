"""Scripts have the results and errors of Lua 5.1 where LuaJIT has others. Redis 8 is the yardstick."""

import random

import pytest

pytestmark = pytest.mark.apus_only

SCRIPTS = r"""
return error('x')
return error 'x'
return assert(false, 'x')
return string.rep()
return tonumber()
return string.find('a', '[')
return cmsgpack.unpack('\193')
return struct.pack('z')
return math.floor('x')
return table.concat({{}})
return table.insert({}, 1, 2, 3)
return unpack(1)
return pairs(1)
return string.char(256)
local s = 'a' return s:upper():find('[') -- A comment
local function f() return error('x', 2) end f()
local function f() return string.find('abc', '(b)') end return {f()}
local function f() if true then return unpack{1, 2} else return end end return {f()}
local function f() return select(2, 1) end return select('#', f())
local function f() return type(1) .. 'x', string.len'ab' + 1 end return {f()}
return table.concat({1, (function() return tostring(2) end)()}, ',')
local function count(n) if n == 0 then return 0 end return count(n - 1) end return count(1e6)
local function f(...) return arg.n end return f(1, nil)
local function f(key, ...) return (function() return unpack(arg) end)() end return {f(1, 2, 3)}
local function f(...) local x = ... return type(arg) end return f(1)
local function f(...) for i = 1, 2 do if i then local t = {arg = 1} end end return arg[1] end return f(7)
local function f(...) return select('#', unpack({...})) end return f(1, nil, nil, 4)
local function f(...) local all = { ... } return #all end return {f(1, nil, 3), f(), f(1, nil)}
local function f(...) return table.concat{...} end return f(1, 2)
return {1e3..'ms', 0x10..'ms', 1e+2, .5e1, 3-1}
return {('abc'):byte(1, 2^40)}
return {('abc'):sub(-2^40, 2^40), ('abc'):sub(2^32 + 1), ('abc'):sub(1, math.huge), ('abc'):sub('2')}
return {math.log(8, 2), string.rep('a', 3, ',')}
return string.format('%q', '\r\n\0\1\0012"\\\127\200')
return string.format('%s|%5s|%-5s|%.2s|%%|%s', 'a\0b', 1, 'ab', 'abc', string.rep('\0', 100))
return string.format('%s', true)
return string.format('%s')
return string.format('%d %5d %-5i| %x %X %o %u %c %+d', 3.7, -2, 1, -1, 255, 8, 2^63, 65, 1e30)
return string.format('%.2f %.0f %.0f %5.1e %g %G %99.99f', 0.125, 0.5, 2.5, 1.25, 1e15, 1e-10, 1e308)
return string.format('%a', 1)
return string.format('%100d', 1)
return string.format('%------d', 1)
return {tostring(0/0), tostring(1/0), tostring(0.1), tostring(1e15), tostring(2^63)}
return tostring(table.remove({1}, 5))
local t = {'0b11', ' -0B1', '0xb', '', ' 1 ', '1\0', '1x'} for i = 1, #t do t[i] = tonumber(t[i]) or 'no' end return t
return {tostring(tonumber('-ff', 16)), tostring(tonumber('8', 8)), tonumber(' 11 ', 2), tonumber(10, 2)}
return tonumber('1', 99)
return {tostring(1700000000000050), string.format('%s', 1700000000000050), bit.tohex(255, -12)}
local function next(n) if n == 0 then return 0 end return next(n - 1) end return next(100000)
local o = {} function o:find(n) if n == 0 then return 0 end return self:find(n - 1) end return o:find(100000)
return loadstring('return table.concat\n{...}')(1, 2)
local t = {} t[1] = t t[2] = t return #cmsgpack.pack(t)
""".strip().splitlines()


@pytest.fixture(scope="module")
def pair(lasting):
    with lasting("apus").wire() as ours, lasting("redis8").wire() as theirs:
        yield ours, theirs


@pytest.mark.parametrize("script", SCRIPTS)
def test_a_script_has_the_reply_of_redis(pair, script):
    ours, theirs = (wire.call("EVAL", script, 0) for wire in pair)

    assert ours == theirs


def test_random_formats_have_the_result_of_redis(pair):
    draw = random.Random(51)
    scripts = []
    for _ in range(3000):
        head = "".join(draw.choices("-+ #0.19", k=draw.randrange(5)))
        value = draw.choice(["0", "-1.5", "0.125", "1e300", "-2^63", "2^63", "1/0", "'12'", "'text'", "300"])
        scripts.append(f"return string.format('<%{head}{draw.choice('cdiouxXeEfgGqs%z')}>', {value})")

    replies = (wire.pipeline([("EVAL", script, 0) for script in scripts]) for wire in pair)

    for script, ours, theirs in zip(scripts, *replies, strict=True):
        assert ours == theirs, script


def test_random_sources_compile_if_they_do_in_redis(pair):
    draw, valid = random.Random(15), 0
    pieces = "return ;error;unpack;string.rep;(;);(1);{...};{;};...;function(...) ; end ;"
    pieces += "arg;'a';[[b]];1e3;..;.;:sub;,;--c\n;[;]"
    sources = ["return " + "".join(draw.choices(pieces.split(";"), k=draw.randrange(1, 7))) for _ in range(20_000)]

    replies = (wire.pipeline([("SCRIPT", "LOAD", source) for source in sources]) for wire in pair)

    for source, ours, theirs in zip(sources, *replies, strict=True):
        assert isinstance(ours, bytes) == isinstance(theirs, bytes), source
        valid += isinstance(ours, bytes)
    assert valid > 1000


def test_a_script_that_is_too_large_for_luajit_gets_a_remedy(pair):
    calls = "".join(f"redis.call('set', 'k{number}', 'v') " for number in range(6000))

    assert "limit of LuaJIT" in pair[0].call("EVAL", f"if #KEYS == 0 then {calls} end", 0)
