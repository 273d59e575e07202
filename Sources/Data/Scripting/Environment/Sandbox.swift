// The globals of scripts. Besides KEYS and ARGV, a script gets only the globals that this file lists. The table of
// globals and the tables of libraries are read-only.
//
// LuaJIT has no read-only tables. So scripts get empty tables, called views, whose metatables forward reads and refuse
// writes. Functions such as `rawset` and `next`, which ignore metatables, are replaced by ones that know the views.

enum Sandbox {
    /// Lua code. It takes the Swift functions, and returns the tables that `ScriptEnvironment` needs.
    static let source = """
        local swift = ...
        local error, next, pairs, pcall, xpcall, type, tostring = error, next, pairs, pcall, xpcall, type, tostring
        local rawget, rawset, setmetatable, collectgarbage = rawget, rawset, setmetatable, collectgarbage
        local insert, concat, patterns = table.insert, table.concat, swift.patterns

        local function pick(source, names, target)
            for name in names:gmatch('%S+') do target[name] = source[name] end
            return target
        end

        -- Views

        local contents = {}
        local read_only = 'Attempt to modify a readonly table'
        local function refuse() error(read_only, 2) end
        local shown_metatable = setmetatable({}, {__newindex = refuse, __metatable = false})
        contents[shown_metatable] = {}

        local function view(content)
            local metatable = {__index = content, __newindex = refuse, __metatable = shown_metatable}
            local result = setmetatable({}, metatable)
            contents[result] = content
            return result, metatable
        end

        -- `SourceTranslator` and `StatementMarker` insert calls of these functions.
        local select, list = select, swift.list
        local inserted = {__results = function(...) return ... end, __list = list}
        function inserted.__arg(...)
            local arg = list(...)
            arg.n = select('#', ...)
            return arg
        end
        local dropping = {[swift.redis.call] = swift.dropping.call, [swift.redis.pcall] = swift.dropping.pcall}
        function inserted.__dropping(callee) return dropping[callee] or callee end

        local function strict(content)
            return setmetatable(content, {__index = function(_, name)
                if inserted[name] then return inserted[name] end
                error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
            end})
        end

        local function refusing_views(change)
            return function(target, ...)
                if contents[target] then error(read_only, 0) end
                return change(target, ...)
            end
        end

        local base = pick(_G, 'assert error gcinfo getmetatable ipairs rawequal select type unpack _VERSION', {})
        base.rawset, base.setmetatable = refusing_views(rawset), refusing_views(setmetatable)
        function base.rawget(target, key) return rawget(contents[target] or target, key) end
        function base.next(target, key) return next(contents[target] or target, key) end
        function base.pairs(target)
            if contents[target] then return base.next, target, nil end
            return pairs(target)
        end

        -- Errors

        local function with_error_text(succeeded, ...)
            if not succeeded and type((...)) == 'table' and type(rawget(..., 'err')) == 'string' then
                return false, rawget(..., 'err')
            end
            return succeeded, ...
        end
        function base.pcall(...) return with_error_text(pcall(...)) end

        -- A handler of the abort could not be interrupted, because it would run inside the hook.
        function base.xpcall(body, handler)
            return xpcall(body, function(value)
                if value == swift.abort then return value end
                return handler(value)
            end)
        end

        -- The hook sees only Lua code. So every loop and every recursion must pass through some.

        local format, find, to_number, tonumber = swift.numbers.format, string.find, swift.numbers.tonumber, tonumber
        function base.tostring(...)
            local value = ...
            if type(value) == 'number' and (value % 1 ~= 0 or value * value >= 1e28) then
                return format('%.14g', value)
            end
            return tostring(...)
        end

        local coroutines = pick(coroutine, 'resume running status yield', {})
        for name, create in pairs{create = coroutine.create, wrap = coroutine.wrap} do
            coroutines[name] = function(body)
                if type(body) ~= 'function' then return create(body) end
                return create(function(...) return body(...) end)
            end
        end

        local tables = pick(table, 'concat foreach foreachi getn maxn remove', {})
        local sort, modf, tobit = table.sort, math.modf, bit.tobit

        -- Comparing long strings takes long, and so must be done in Lua code.
        local function is_less(left, right) return left < right end
        function tables.sort(...)
            local list, comparison = ...
            local first = comparison == nil and type(list) == 'table' and rawget(list, 1)
            if type(first) ~= 'string' then return sort(...) end
            for index = 1, #list do
                local element = rawget(list, index)
                if type(element) == 'string' and #element > 1000 then return sort(list, is_less) end
            end
            return sort(...)
        end

        -- Even in an empty table, billions of indices can lie between the position and the end.
        local longest_shift = 1e6
        function tables.insert(list, ...)
            if contents[list] then error(read_only, 0) end
            if select('#', ...) ~= 2 or type(list) ~= 'table' or not tonumber((...)) then return insert(list, ...) end
            local position, value = tobit((modf((...)))), select(2, ...)
            if #list - position < longest_shift then return insert(list, position, value) end
            for index = #list, position, -1 do rawset(list, index + 1, rawget(list, index)) end
            rawset(list, position, value)
        end

        -- Source text and memory

        base.loadstring = swift.loadstring
        function base.load(read, name)
            local pieces = {}
            for piece in read do
                if piece == '' then break end
                insert(pieces, piece)
            end
            return swift.loadstring(concat(pieces), name or '=(load)')
        end

        -- The other options would change the collector for later scripts.
        function base.collectgarbage(option, size)
            if option == 'stop' or option == 'restart' then return 0 end
            if option == 'setpause' or option == 'setstepmul' then return 200 end
            return collectgarbage(option, size)
        end

        -- Libraries

        function base.tonumber(...)
            local value, radix = ...
            if type(value) ~= 'string' then return tonumber(...) end
            local number = radix == nil and tonumber(value)
            if number and not find(value, '[bB]') then return number end
            return to_number(...)
        end

        local strings = pick(string, 'char dump len lower reverse upper', {})
        strings.find, strings.match, strings.format = patterns.find, patterns.match, format

        -- LuaJIT would use a third argument as a separator, and a second one as the base of the logarithm.
        local rep, log = string.rep, math.log
        function strings.rep(...)
            if select('#', ...) <= 2 then return rep(...) end
            local text, count = ...
            return rep(text, count)
        end
        function math.log(...)
            if select('#', ...) <= 1 then return log(...) end
            return log((...))
        end

        -- Positions have 32 bits in LuaJIT. In Lua 5.1 they have 64, and larger numbers become the lowest one.
        local function narrow(position)
            local number = tonumber(position)
            if not number or number < 2^31 and number > -2^31 then return position end
            return number > 0 and number < 2^63 and 2^31 - 1 or 1 - 2^31
        end
        for name, cut in pairs{byte = string.byte, sub = string.sub} do
            strings[name] = function(...)
                local text, first, last = ...
                if first == nil and last == nil then return cut(...) end
                return cut(text, first and narrow(first), last and narrow(last))
            end
        end

        function strings.gsub(text, pattern, replacement, limit)
            if type(replacement) ~= 'table' then return patterns.gsub(text, pattern, replacement, limit) end
            return patterns.gsub(text, pattern, function(key) return replacement[key] end, limit, true)
        end

        strings.gmatch, strings.gfind = patterns.gmatch, patterns.gmatch

        local tohex, min, max = bit.tohex, math.min, math.max
        function bit.tohex(...)
            local value, count = ...
            if type(count) ~= 'number' then return tohex(...) end
            return tohex(value, max(-8, min(8, count)))
        end

        math.random, math.randomseed, math.mod = swift.random.random, swift.random.randomseed, math.fmod

        for name, content in pairs{
            bit = bit, cjson = swift.cjson, cmsgpack = swift.cmsgpack, coroutine = coroutines, math = math,
            os = {clock = swift.clock}, redis = swift.redis, string = strings, struct = swift.struct, table = tables,
        } do
            base[name] = view(content)
        end
        base.server = base.redis

        local string_metatable = getmetatable('')
        string_metatable.__index, string_metatable.__metatable = strings, view{__index = base.string}

        local globals, globals_metatable = view(strict(base))
        base._G = globals
        local loader = view(strict(swift.loader))
        return {
            view = globals, metatable = globals_metatable, running = base, loading = strict{redis = loader, server = loader},
            keys_name = 'KEYS', arguments_name = 'ARGV',
        }
        """
}
