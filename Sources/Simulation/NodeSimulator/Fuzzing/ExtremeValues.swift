// The words of random calls: keys, ordinary arguments, and values that may break parsers and arithmetic.

internal import ApusCommands

/// Arguments of commands as bytes. `Tests/fuzz/values.py` is the counterpart for the fuzzer that uses sockets.
enum Words {
    private static func list(_ text: String) -> [[UInt8]] { text.split(separator: " ").map { Array($0.utf8) } }

    // MARK: Extremes

    /// Numbers around the limits of 8 to 64 bits, and texts that resemble numbers.
    private static let integers =
        list(
            """
            0 -0 -1 -2 127 128 255 256 32767 32768 65535 65536 2147483646 2147483647 2147483648 -2147483647 -2147483648 \
            -2147483649 4294967295 4294967296 9007199254740993 4611686018427387903 4611686018427387904 \
            -4611686018427387905 9223372036854775 9223372036854776 9223372036854775806 9223372036854775807 \
            9223372036854775808 -9223372036854775807 -9223372036854775808 -9223372036854775809 18446744073709551614 \
            18446744073709551615 18446744073709551616 99999999999999999999999999 +1 01 1.0 0x10
            """
        ) + ["", " 1", "1 "].map { Array($0.utf8) }

    private static let doubles = list(
        """
        nan -nan inf -inf +inf infinity 1e308 -1e308 1.7976931348623157e308 1e309 1e-308 5e-324 1e-400 1e4932 1e5000 0.1 \
        -0.0 .5 5. 1e 9007199254740993 9.2233720368547758e18 1.8446744073709552e19 -9.3e18 0x1p1023
        """
    )

    private static let texts: [[UInt8]] = [
        [], [0], [0xFF, 0xFE, 0, 0x80], [0x0D, 0x0A], Array("*".utf8), Array("[".utf8), Array("\\".utf8),
        Array("{}".utf8), Array("(".utf8), Array("-".utf8), Array("+".utf8), Array(repeating: 0x31, count: 400),
        Array(repeating: 0x78, count: 64), Array(repeating: 0x79, count: 5000), Array(repeating: 0x7A, count: 70_000),
    ]

    static let extremes = integers + doubles + texts

    // MARK: Ordinary arguments

    /// Members, fields, elements and values. There are few, so that calls often use existing ones.
    static let elements =
        list("a b c d 1 2 10 -5 3.25 0") + [Array(repeating: 0x75, count: 65), Array(repeating: 0x76, count: 300)]
    /// Further elements, with which values grow until they change their encoding.
    static let manyElements = (0..<2000).map { Array("m\($0)".utf8) } + (0..<1000).map { Array("\($0 * 7)".utf8) }
    private static let numbers = list("0 1 2 3 5 10 -1 -3 100 1000")
    private static let streamIDs = list(
        """
        1-1 2-1 3-1 5-1 8-1 20-1 40-1 150-1 299-1 301-1 0 0-0 7 5-7 * $ > - + (2-1 9-* * > \
        18446744073709551615-18446744073709551615 18446744073709551615-* 9223372036854775808-0
        """
    )
    private static let attributes = list(#"{"a":2,"b":1,"c":["x",[1]]} {"c":"\u0078\\","a":{"b":1}} {"a": ["#)
    private static let scoreBounds = list("-inf +inf 0 1 (1 -1 5 100 (inf")
    private static let memberBounds = list("- + [a (b [c (m5 [")

    /// Values for arguments, by the argument's name in the command's syntax. Unlisted arguments get values by their
    /// type.
    private static let byName: [String: [[UInt8]]] = [
        "id": streamIDs, "last-id": streamIDs, "lastid": streamIDs, "stream-id": streamIDs,
        "max-deleted-id": streamIDs, "threshold": numbers + streamIDs, "min-idle-time": numbers,
        "group": list("g g g h"), "consumer": list("c d"), "producer-id": list("p q"), "pid": list("p q"),
        "idempotent-id": list("i j"), "iid": list("i j"), "cursor": list("0 0 0 1 7 48 1024"),
        "encoding": list("u1 u8 i5 i16 i64 u63 i1"), "offset": list("0 1 7 9 100 4000 #1 #0"),
        "longitude": list("13.361389 15.087269 0 -180 180"), "latitude": list("38.115556 37.502669 0 85.05 -85.05"),
        "radius": list("0 1 200 20000 1e9"), "width": list("0 1 400 1e9"), "height": list("0 1 400 1e9"),
        "destination-db": list("0 1 9"), "db": list("0 1 9"), "index": list("0 1 -1 3 -100"), "index1": list("0 1"),
        "index2": list("0 1"), "pattern": list("* a* ? [a-c] [^a k\\* *a*b*c* # weight_* hash->a nosort"),
        "type": list("string list set zset hash stream"), "bit": list("0 1"), "seconds": numbers,
        "milliseconds": numbers, "ttl": list("0 1 1000 100000"), "timeout": list("0 0 0.001 0.1 5 1e300 -1"),
        "subcommand": list("GETREG DECODE ENCODING TODENSE"), "num": list("2 2 2 1"), "dim": list("1 2"),
        "bytes": list("abcdefgh 1234@@@@ wxyz0123 abcd"), "numlinks": list("16 16 4"),
        "attributes": attributes, "json": attributes,
        "path": list("$ . $.a .a $.a[0] $.a[-1] $.a[*] $.a[::-1] $..* $.b .c $.g $.new $.a[?@>1] $[?@=~'x'] $["),
        "expression": list(#".a>1 .a+.b==3 "x"in.c !(.a)or(.b**2%3) .a/0in[1,"x"] .c=="\u0078" ((((1"#),
    ]

    /// The typical values for an argument of `command`.
    static func typical(_ argument: CommandArgument, of command: Command) -> [[UInt8]] {
        if ["start", "end", "stop", "min", "max"].contains(argument.name), argument.kind == .string {
            return bounds(of: command)
        }
        if let known = byName[argument.name] { return known }
        // The value of SETBIT must be 0 or 1.
        if argument.name == "value", argument.kind == .integer { return list("0 1") }
        switch argument.kind {
        case .integer, .double: return numbers
        case .unixTime: return list("1 1000 2000 1000100 1001000 2000000 99999999999")
        case .pattern: return byName["pattern"] ?? elements
        default: return elements
        }
    }

    /// The typical range bounds for `command`: stream IDs, members, scores or indices.
    private static func bounds(of command: Command) -> [[UInt8]] {
        if command.group == .stream { return streamIDs }
        if command.name.hasSuffix("lex") || command.name == "vrange" || command.name == "zlexcount" {
            return memberBounds
        }
        return command.name.hasSuffix("score") ? scoreBounds : numbers + scoreBounds + memberBounds
    }

    // MARK: Keys

    /// The keys that commands of a group mostly use.
    static func keys(of group: Command.Group) -> [String] {
        switch group {
        case .string: ["text", "number", "long"]
        case .bitmap: ["bits", "text"]
        case .hyperloglog: ["log", "denselog"]
        case .list: ["list", "longlist"]
        case .set: ["set", "integers", "largeset", "expiringset"]
        case .sortedSet: ["sorted", "largesorted"]
        case .geo: ["places", "sorted"]
        case .hash: ["hash", "largehash", "expiring"]
        case .stream: ["stream", "longstream"]
        case _ where group.name == "array": ["array", "longarray"]
        case _ where group.name == "vector-set": ["vectors"]
        case _ where group.name == "json": ["document"]
        case _ where group.name == "search": ["suggestions"]
        default: allKeys
        }
    }

    static let allKeys = [
        "text", "number", "long", "bits", "log", "denselog", "list", "longlist", "set", "integers", "largeset",
        "sorted", "largesorted", "places", "hash", "largehash", "expiring", "stream", "longstream", "none", "new",
        "weight_1", "array", "longarray", "vectors", "document", "suggestions", "expiringset",
    ]

    private static func numbered(_ count: Int, _ words: (Int) -> String) -> String {
        (0..<count).map(words).joined(separator: " ")
    }

    /// Calls that create values so large that commands that visit all their elements may run on a separate thread (see
    /// `Call.longVisit`).
    static let largeFillings: [[[UInt8]]] = [
        "RPUSH longlist " + numbered(Call.longVisit) { "\($0)" },
        "SADD largeset " + numbered(Call.longVisit) { "m\($0)" },
        "ZADD largesorted " + numbered(Call.longVisit) { "\($0) m\($0)" },
        "HSET largehash " + numbered(Call.longVisit) { "m\($0) \($0)" },
    ].map(list)

    /// Calls that create keys with usual values.
    static let fillings: [[[UInt8]]] = {
        let lines = [
            "SET text hello", "SET number 42", "SET long " + String(repeating: "t", count: 3000), "SETBIT bits 4000 1",
            "PFADD log a b c d e f g", "PFADD denselog a b c", "PFDEBUG TODENSE denselog", "RPUSH list a b c 1 2 3",
            "RPUSH longlist " + numbered(3000) { "element:\($0)" }, "SADD set a b c d",
            "SADD integers " + numbered(40) { "\($0)" }, "SADD largeset " + numbered(1500) { "member:\($0)" },
            "ZADD sorted 1 a 2 b 2 c inf d", "ZADD largesorted " + numbered(1500) { "\(Double($0) / 4) m\($0)" },
            "GEOADD places 13.361389 38.115556 a 15.087269 37.502669 b", "HSET hash a 1 b text c 3.5",
            "HSET largehash " + numbered(1500) { "m\($0) \($0)" }, "HSETEX expiring PX 300 FIELDS 2 a 1 b 2",
            "SADDEX expiringset PX 300 MEMBERS 3 a b 1", "SADD expiringset c",
            "XADD stream 1-1 a 1 b 2", "SET weight_1 5", "ARMSET array 0 a 1 2 70 3.5 5000000000 d",
            "ARINSERT longarray " + numbered(5000) { "\($0)" },
            #"VADD vectors VALUES 2 1 0 a SETATTR {"a":2,"c":"xy"}"#, "VADD vectors VALUES 2 1 1 b",
            "VADD vectors VALUES 2 -1 3 c", #"JSON.SET document $ {"a":[1,2.5,"x"],"b":true,"c":"x","g":1}"#,
            "FT.SUGADD suggestions abc 1", "FT.CREATE 0 PREFIX 2 hash expiring SCHEMA a NUMERIC b TEXT c TAG",
        ]
        // Most commands about consumer groups need pending entries, which were read but not acknowledged.
        let groups = [
            "XGROUP CREATE stream g 0 MKSTREAM", "XGROUP CREATE longstream g 0 MKSTREAM",
            "XREADGROUP GROUP g c COUNT 3 STREAMS stream >", "XREADGROUP GROUP g c COUNT 50 STREAMS longstream >",
            "XADD stream 2-1 a 1", "XADD stream 3-1 a 1", "XADD stream * a 1", "XADD longstream * a 1",
        ]
        return (lines + groups + groups + groups).map(list) + (1..<20).map { list("XADD longstream \($0)-1 f \($0)") }
    }()
}
