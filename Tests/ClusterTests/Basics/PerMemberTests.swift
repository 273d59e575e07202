// Tests the table in which a protocol keeps its facts about members.

import Testing

@testable import ApusCluster

@Suite struct `A value for each member` {
    @Test func `is the initial one until it is set, and again for the next owner of the index`() {
        let members = (0..<4).map { NodeIndex(rawValue: $0) }
        var table = PerMember(initially: 0)

        table[members[2]] = 7
        table[members[1]] = 5
        #expect(members.map { table[$0] } == [0, 5, 7, 0])

        table.remove(members[1])
        table.remove(members[3])
        #expect(members.map { table[$0] } == [0, 0, 7, 0])
    }
}
