"""Creates random Lua scripts that call functions of the sandbox with extreme values."""

FUNCTIONS = {
    "": "assert error getmetatable ipairs loadstring next pairs pcall rawequal rawget rawset select setmetatable tonumber tostring "
        "type unpack xpcall collectgarbage load os.clock server.sha1hex server.setresp",
    "redis.": "acl_check_cmd breakpoint debug error_reply log replicate_commands set_repl setresp sha1hex status_reply",
    "cjson.": "encode decode encode decode new encode_sparse_array encode_max_depth decode_max_depth encode_number_precision "
              "encode_keep_buffer encode_invalid_numbers decode_invalid_numbers",
    "cmsgpack.": "pack unpack unpack_one unpack_limit",
    "struct.": "pack unpack size",
    "string.": "byte char dump find format gmatch gsub len lower match rep reverse sub upper",
    "table.": "concat foreach maxn remove sort",
    "math.": "floor fmod ldexp max random randomseed",
    "bit.": "band bswap lshift rol tobit tohex",
    "coroutine.": "create resume running status wrap yield",
}
NAMES = [prefix + name for prefix, names in FUNCTIONS.items() for name in names.split()]
CONSTANTS = [
    "nil", "true", "false", "0", "1", "2", "3", "-1", "0.5", "255", "2^31", "-2^31", "2^53", "2^63", "-2^63", "1e308", "1/0", "0/0",
    "KEYS", "ARGV", "_G", "redis", "cjson.null", "cycle", "function(...) return ... end",
]
#: Strings consist of the pieces of one of these languages: JSON, MessagePack, patterns, and formats.
PIECES = [
    [b"[", b"]", b'{"a":', b"}", b",", b'"', b"\\u", b"d800", b"\\", b"1e999", b"-", b"null", b"\0"],
    [bytes([byte]) for byte in (0, 1, 0x81, 0x92, 0xA3, 0xFF, 0xFF, *range(0xC0, 0xE0))],
    [b"a", b"(", b")", b"%", b"[", b"]", b"^", b"$", b"*", b"-", b"%b", b"%f", b"%1", b".", b"\0"],
    [b"b", b"i", b"c", b"s", b"d", b"x", b"!", b">", b"%", b"0", b"9", b"2147483647"],
]
FIELDS = ["ok", "err", "map", "set", "double", "big_number", "verbatim_string", "format", "string", "__index", "[2^31]"]
FLAGS = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys", "x"]


def literal(word):
    data = word if isinstance(word, bytes) else str(word).encode()
    return "'" + "".join(f"\\{byte}" for byte in data[:2000]) + "'"


class Scripts:
    """Creates scripts and function libraries without loops. `command()` returns the words of a random command."""

    def __init__(self, random, command):
        self.random, self.command = random, command

    def script(self):
        header = f"#!lua flags={self.random.choice(FLAGS)}\n" if self.random.random() < 0.2 else ""
        source = header + self._body()
        return source[: self.random.randrange(len(source))] if self.random.random() < 0.05 else source

    def library(self):
        name, flag = self.random.choice("abc"), self.random.choice(FLAGS)
        arguments = f"{{function_name = '{name}', flags = {{'{flag}'}}, callback = function(KEYS, ARGV) {self._body()} end}}"
        return f"#!lua name={name}\nredis.register_function({arguments if self.random.random() < 0.9 else self._values(2)})"

    def _body(self):
        statements = [f"pcall(function() cycle.last = {self._call(2)} end)" for _ in range(self.random.randrange(12))]
        if self.random.random() < 0.2:
            statements.append(f"pcall(function() {self.random.choice(['type', 'redis', 'KEYS'])} = {self._value(1)} end)")
        return "\n".join(["local cycle = {} cycle.self = cycle", *statements, f"return {self._value(3)}"])

    def _call(self, depth):
        if self.random.random() < 0.3:
            return f"redis.{self.random.choice(['call', 'pcall'])}({', '.join(map(literal, self.command()[:100]))})"
        if self.random.random() < 0.02:
            # With a position such as -2^31, the script would shift billions of indices.
            position = self.random.choice(["", "0, ", "1, ", "-1, ", "1e9, ", "'x', "])
            return f"table.insert({self._value(depth - 1)}, {position}{self._value(0)})"
        return f"{self.random.choice(NAMES)}({self._values(depth)})"

    def _values(self, depth):
        return ", ".join(self._value(depth - 1) for _ in range(self.random.choice((0, 1, 1, 1, 2, 2, 3, 4))))

    def _value(self, depth):
        match self.random.randrange(7 if depth > 0 else 4):
            case 0 | 1:
                return self.random.choice(CONSTANTS)
            case 2 | 3:
                return literal(b"".join(self.random.choices(self.random.choice(PIECES), k=self.random.randrange(8))))
            case 4:
                return f"{{{self._values(depth)}}}"
            case 5:
                return f"{{{self.random.choice(FIELDS)} = {self._value(depth - 1)}}}"
        return self._call(depth)
