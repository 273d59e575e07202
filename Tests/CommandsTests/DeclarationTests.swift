// Tests what follows from a command's declaration: hidden arguments in logs, and hidden subcommands.

import ApusProtocol
import Testing

@testable import ApusCommands

@Suite struct `Secret arguments` {
    private func covered(_ secrets: Secrets, _ words: String...) -> [Bool] {
        let owned = OwnedArguments(words.map { Array($0.utf8) })
        return (0..<words.count).map { secrets.contains($0, of: owned.arguments) }
    }

    @Test func `do not exist in ordinary commands`() {
        #expect(covered(.none, "GET", "key") == [false, false])
    }

    @Test func `can be all arguments from an index on`() {
        #expect(covered(.from(1), "AUTH", "user", "password") == [false, true, true])
    }

    @Test func `can be a number of arguments after a word, regardless of case`() {
        let secrets = Secrets.after("AUTH", count: 2)

        #expect(
            covered(secrets, "HELLO", "3", "auth", "user", "password", "SETNAME", "me")
                == [false, false, false, true, true, false, false]
        )
        #expect(covered(secrets, "HELLO", "3") == [false, false])
        #expect(covered(secrets, "HELLO", "3", "AUTH") == [false, false, false])
    }

    @Test func `can be the values of secret names among pairs`() {
        let secrets = Secrets.values(from: 2) { $0.isWord("requirepass") }

        #expect(
            covered(secrets, "CONFIG", "SET", "hz", "requirepass", "requirepass", "hz")
                == [false, false, false, false, false, true]
        )
        #expect(covered(secrets, "CONFIG", "SET", "requirepass") == [false, false, false])
    }
}

@Suite struct `A hidden subcommand` {
    private let table = CommandTable(families: [
        [
            Command(
                "trick",
                "Plays tricks.",
                flags: [.admin],
                group: .server,
                since: "1.0.0",
                subcommands: [
                    Command(
                        "trick vanish",
                        "Vanishes.",
                        arity: .exactly(2),
                        flags: [.admin],
                        group: .server,
                        since: "1.0.0"
                    ) {
                        call throws(CommandError) in call.reply.ok()
                    }
                ]
            )
        ]
    ])

    private func command(_ words: String...) -> Command? {
        table.command(for: OwnedArguments(words.map { Array($0.utf8) }).arguments)
    }

    @Test func `is found, and has the name and index of its container`() throws {
        let container = try #require(command("TRICK"))
        let subcommand = try #require(command("trick", "VANISH"))

        #expect(subcommand !== container)
        #expect(subcommand.name == "trick")
        #expect(subcommand.ownName == "vanish")
        #expect(subcommand.index == container.index)
    }

    @Test func `is not in the list of commands`() {
        #expect(table.all.map(\.name) == ["trick"])
        #expect(table.named["trick"]?.shownSubcommands.isEmpty == true)
        #expect(table.command(spelled: "trick|vanish") == nil)
    }

    @Test func `does not change the flags of its container`() throws {
        let container = try #require(table.named["trick"])

        #expect(container.flags == [.admin])
        #expect(container.categories.sorted() == ["admin", "dangerous", "slow"])
    }
}
