// Tests the notation for the arguments of commands. Tests/integration/test_command_facts.py compares the resulting
// COMMAND DOCS with valkey-server.

import Testing

@testable import ApusCommands

@Suite struct `The syntax of a command` {
    private func shown(_ syntax: String) -> String {
        CommandArgument.parse(syntax, keyCount: 1).map(\.helpText).joined(separator: " ")
    }

    @Test(arguments: [
        ("<key:key> <value>", "<key> <value>"),
        ("[<count:integer>]", "[<count>]"),
        ("<slot:integer>...", "<slot> [<slot> ...]"),
        ("[<event>...]", "[<event> [<event> ...]]"),
        ("range{<start:integer> <end:integer>}...", "<start> <end> [<start> <end> ...]"),
        ("[reset-type(HARD | SOFT)]", "[HARD | SOFT]"),
        ("mode(ON | OFF)", "<ON | OFF>"),
        ("[expiration(EX <seconds:integer@2.6.12> | KEEPTTL@6.0.0)]", "[EX <seconds> | KEEPTTL]"),
        ("[LIMIT limit{<offset:integer> <count:integer>}]", "[LIMIT <offset> <count>]"),
        ("[GET <get-pattern=pattern:pattern>*...]", "[GET <pattern> [GET <pattern> ...]]"),
        ("[KEYS <keys=key:key>...]", "[KEYS <key> [<key> ...]]"),
        ("[ADDR <addr=ip:port>]", "[ADDR <ip:port>]"),
        ("key-selector(<key:key> | empty-string=\"\")", "<<key> | >"),
        ("[operator(equal=\"=\" | approximately=\"~\")]", "[= | ~]"),
    ])
    func `is shown as in the documentation of Redis`(syntax: String, expected: String) {
        #expect(shown(syntax) == expected)
    }

    @Test func `distinguishes tokens, values and versions`() throws {
        let arguments = CommandArgument.parse(
            "<key:key> [NX@2.6.12] [EX <seconds:integer@2.0.0>] [sorting=\"ALPHA\"]",
            keyCount: 1
        )

        #expect(arguments.map(\.name) == ["key", "nx", "seconds", "sorting"])
        #expect(arguments.map(\.token) == [nil, "NX", "EX", "ALPHA"])
        #expect(arguments.map(\.kind) == [.key, .pureToken, .integer, .pureToken])
        #expect(arguments.map(\.since) == [nil, "2.6.12", "2.0.0", nil])
        #expect(arguments.map(\.isOptional) == [false, true, true, true])
        #expect(arguments.map(\.keySpecification) == [0, nil, nil, nil])
    }

    @Test func `can say which version made an argument obsolete`() throws {
        let arguments = CommandArgument.parse("<old=ip:port@2.0.0!2.8.12> <new>", keyCount: 0)

        #expect(arguments.map(\.display) == ["ip:port", "new"])
        #expect(arguments.map(\.since) == ["2.0.0", nil])
        #expect(arguments.map(\.deprecatedSince) == ["2.8.12", nil])
    }

    /// The n-th key belongs to the n-th key specification. The last specification may find several keys.
    @Test(arguments: [(1, [0, 0]), (2, [0, 1])])
    func `assigns keys to their specifications`(count: Int, expected: [Int]) {
        let arguments = CommandArgument.parse("<source:key> <destination:key>", keyCount: count)

        #expect(arguments.map(\.keySpecification) == expected)
    }

    @Test(arguments: StringCommands.all + KeyCommands.all + BitmapCommands.all)
    func `is declared for every command with arguments`(command: Command) {
        for declared in [command] + command.subcommands {
            let needsNone = declared.arity == .exactly(declared.wordCount) || !declared.subcommands.isEmpty
            #expect(needsNone || !declared.documentedArguments.isEmpty)
        }
    }
}

extension Command {
    fileprivate var wordCount: Int { isHidden || name.contains("|") ? 2 : 1 }
}
