// Tests for which keys a copy prefers the target of a move.

import ApusCluster
import ApusLogFormat
import ApusNodeCommands
import ApusProtocol
import Testing

@testable import ApusExtraction

@Suite struct `The target of a move key by key` {
    @Test func `has the newer value only of the keys that clients have just changed there`() {
        var writes = ImportedWrites(in: SlotSet([7]), since: 1000)
        func follow(_ entry: LogReader.Entry) { writes.follow(entry, CommandFamilies.standardTable) }
        func run(_ line: String, in database: Int = 2, isMove: Bool = false) {
            let words = OwnedArguments(line.utf8.split(separator: 32).map(Array.init))
            withExtendedLifetime(words) { follow(.change(LogChange(words.arguments, in: database, isMove: isMove))) }
        }
        func counts(_ key: String, in database: Int = 2, slot: Int = 7) -> Bool {
            Array(key.utf8).withBytes { writes.contains($0, in: database, slot: slot) }
        }

        follow(.time(990))
        run("SET early 1", in: 0)
        follow(.time(1000))
        run("RESTORE moved 0 payload", isMove: true)
        run("MSET a 1 b 2")
        run("DEL c")

        #expect(["early", "moved", "a", "b", "c"].filter { counts($0) } == ["a", "b", "c"])
        #expect(!counts("early", in: 0) && !counts("a", in: 0) && !counts("a", slot: 8))
    }
}
