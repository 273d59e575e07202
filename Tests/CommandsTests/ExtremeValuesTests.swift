// Tests values that no normal client sends, and that can cause an arithmetic overflow.

import Testing

@testable import ApusCommands

@Suite struct `An extreme value` {
    /// Results of Redis 7.0.15 and Valkey 9.1.2.
    @Test(arguments: [(63, Int64.min), (50, .min), (49, 6_653_256_548_922_161_152), (48, 3_326_628_274_461_080_576)])
    func `in all registers of a HyperLogLog gives the same count as in Redis`(register: Int, count: Int64) {
        let subject = Subject()
        // Four registers with six bits each, in three bytes.
        let group = (0..<4).reduce(0) { $0 | register << (6 * $1) }
        let registers = (0..<HyperLogLog.registerCount / 4).flatMap { _ in
            (0..<3).map { UInt8(truncatingIfNeeded: group >> (8 * $0)) }
        }
        let value = Array("HYLL".utf8) + [UInt8](repeating: 0, count: 11) + [0x80] + registers
        subject.run([Array("SET".utf8), Array("h".utf8), value])

        #expect(subject.run("PFCOUNT h") == ":\(count)")
        #expect(subject.run("PFCOUNT h none") == ":\(count)")
    }
}
