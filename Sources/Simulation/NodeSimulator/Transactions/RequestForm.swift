// The ways in which a simulated client sends commands on several shards, so that they run atomically.

public enum RequestForm: CaseIterable, Sendable {
    case multi
    /// A script that declares all its keys.
    case script
    /// A script that declares only its first key.
    case undeclaredScript
    /// A MULTI whose first command stands alone, and whose others are a script.
    case scriptInMulti
    /// A script with many calls, which drops the results of its writes and catches an error.
    case longScript

    /// Whether it works beside a member of Apus 1.1.
    var declaresKeys: Bool { self != .undeclaredScript }

    /// Returns the lines of the request. Its last reply is an array, which has the replies to reads in their order.
    func lines(for commands: [ListCommand]) -> [String] {
        switch self {
        case .multi: ["MULTI"] + commands.map(\.line) + ["EXEC"]
        case .script: [Self.script(commands, declaring: commands.flatMap(\.keys))]
        case .undeclaredScript: [Self.script(commands, declaring: commands[0].keys)]
        case .longScript: [Self.script(commands, declaring: commands.flatMap(\.keys), isLong: true)]
        case .scriptInMulti where commands[0].name == "LRANGE": Self.script.lines(for: commands)
        case .scriptInMulti:
            ["MULTI", commands[0].line] + Self.script.lines(for: Array(commands.dropFirst())) + ["EXEC"]
        }
    }

    private static func script(_ commands: [ListCommand], declaring keys: [String], isLong: Bool = false) -> String {
        // The arguments are no part of the source, so that the same sources return.
        var count = 0
        let calls = commands.map { command in
            let places = (command.keys + command.rest).map { _ in
                count += 1
                return "ARGV[\(count)]"
            }
            return "redis.call('\(command.name)', \(places.joined(separator: ", ")))"
        }
        let words = ["\(keys.count)"] + keys + commands.flatMap { $0.keys + $0.rest }
        var source = "return {\(calls.joined(separator: ", "))}"
        if isLong, commands[0].name != "LRANGE" {
            // The first key is a list by then, so the second call in `pcall` must not run.
            source = """
                for i = 1, 40 do redis.call('LLEN', KEYS[1 + i % #KEYS]) end \(calls.joined(separator: " ")) \
                pcall(function() redis.call('INCR', KEYS[1]) redis.call('DEL', KEYS[#KEYS]) end) return {}
                """
        }
        return "EVAL \"\(source)\" " + words.joined(separator: " ")
    }
}

/// A command whose keys come first.
struct ListCommand {
    let name: String
    let keys: [String]
    let rest: [String]

    static func read(_ key: String) -> Self { Self(name: "LRANGE", keys: [key], rest: ["0", "-1"]) }
    static func push(_ number: Int, to key: String) -> Self { Self(name: "RPUSH", keys: [key], rest: ["\(number)"]) }
    static func move(_ key: String, to other: String) -> Self {
        Self(name: "LMOVE", keys: [key, other], rest: ["LEFT", "RIGHT"])
    }
    static func rename(_ key: String, to other: String) -> Self { Self(name: "RENAME", keys: [key, other], rest: []) }

    var line: String { ([name] + keys + rest).joined(separator: " ") }
}
