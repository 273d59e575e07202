// Tests how the cursor of SCAN is parsed, and how it advances through the partitions.

import ApusProtocol
import Testing

@testable import ApusCommands

@Suite struct `A cursor` {
    /// Results of strtoul, with which Redis and Valkey read cursors.
    @Test(arguments: [
        ("0", 0), ("5\0x", 5), ("17", 17), ("", 0), ("+5", 5), ("007", 7), ("18446744073709551615", UInt64.max),
        ("-1", UInt64.max),
        ("-18446744073709551615", 1), (" 1", 1), ("\t\n +5", 5),
    ])
    func `can have any form that strtoul accepts`(text: String, number: UInt64) {
        #expect(Array(text.utf8).withBytes { ScanCursor($0) }?.number == number)
    }

    @Test(arguments: ["x", "-", "+", "1x", "+ 1", "1 ", "18446744073709551616", "1.5", "0x10", "--1"])
    func `cannot have other forms`(text: String) {
        #expect(Array(text.utf8).withBytes { ScanCursor($0) } == nil)
    }

    @Test(arguments: [1, 2, 16, 64])
    func `visits all partitions and returns to 0`(count: Int) {
        var cursor = ScanCursor(number: 0)
        var visited: [Int] = []
        repeat {
            let partition = cursor.partition(of: count)
            visited.append(partition)
            // Each partition has a second step, at a position whose lowest bits are the partition's number.
            let isFirst = cursor.number < UInt64(count)
            cursor = cursor.next(isFirst ? 1 << 40 + UInt64(partition) : 0, of: count)
        } while cursor.number != 0

        #expect(visited == (0..<count).flatMap { [$0, $0] })
    }
}
