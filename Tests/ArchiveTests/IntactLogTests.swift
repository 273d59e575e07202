// Tests how much of a piece of the log counts after a loss of power.

import ApusArchive
import ApusArchiveRules
import ApusProtocol
import Testing

@Suite struct `A piece of the log after a loss of power` {
    private static let start: Int64 = 1000
    /// The end of a command that has begun in the piece before.
    private let rest = Array("lue\r\n".utf8)
    private let mark = Mark(of: 7, offset: start + 5, time: 10).encoded
    private let set = Array("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n".utf8)

    private func intactCount(_ bytes: [UInt8]) -> Int { bytes.withBytes { intactByteCount(ofLog: $0, at: Self.start) } }

    @Test func `keeps all that was written, wherever it is cut`() {
        let log = rest + mark + set + set

        for count in 0...log.count where count == 0 || log[count - 1] != 0 {
            #expect(intactCount(Array(log.prefix(count))) == count)
            #expect(intactCount(log.prefix(count) + [UInt8](repeating: 0, count: 100)) == count)
        }
    }

    @Test func `keeps a value of zeros`() {
        let bitmap =
            Array("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$8192\r\n".utf8) + [UInt8](repeating: 0, count: 8192) + [13, 10]
        let log = rest + mark + bitmap + set

        #expect(intactCount(log) == log.count)
    }

    @Test func `ends before a hole between written bytes`() {
        let first = rest + mark + set

        for offset in 0..<set.count {
            var log = first + set + set + set
            log.replaceSubrange(first.count + offset..<first.count + offset + set.count, with: set.map { _ in 0 })

            #expect((first.count - set.count...first.count).contains(intactCount(log)), "a hole at \(offset)")
        }
    }
}
