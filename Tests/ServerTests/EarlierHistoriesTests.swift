// Tests under which replication IDs a start looks for the timeline of an append-only file.

import ApusPersistence
import ApusProtocol
import Testing

@testable import ApusStorage

private let (oldID, newID) = (String(repeating: "a", count: 40), String(repeating: "b", count: 40))

@Suite struct `The earlier histories of a file` {
    /// Whether the old ID counts after positions without a command between them. The first has the old ID.
    private func hasOldID(offsets: [Int64], isRecorded: Bool) -> Bool {
        var (status, former) = (LoadingStatus(), AOFPosition?.none)
        if isRecorded { Array("apus-position - 1f \(oldID)".utf8).withBytes { status.note(positionRecord: $0) } }
        for offset in offsets {
            let position = AOFPosition(history: former == nil ? oldID : newID, offset: offset, database: 0)
            status.noteStep(from: former, to: position)
            former = position
        }
        return status.earlierHistories.contains(ReplicationHistory.number(of: oldID))
    }

    @Test(arguments: [false, true])
    func `have the ID before the last one until that has grown`(isRecorded: Bool) {
        #expect(hasOldID(offsets: [100, 100, 100], isRecorded: isRecorded))
        #expect(!hasOldID(offsets: [100, 100, 120], isRecorded: isRecorded))
    }

    @Test func `allow for messages before the new ID only in a file of 1.3`() {
        #expect(hasOldID(offsets: [100, 120], isRecorded: false))
        #expect(!hasOldID(offsets: [100, 120], isRecorded: true))
    }
}
