// Tests how a replica divides the replication stream into parts that it applies as a whole, such as transactions.

import ApusLink
import ApusLogFormat
import ApusProtocol
import Testing

@Suite struct `The primary's stream` {
    private func command(_ words: String...) -> [UInt8] { Request(words: words.map { Array($0.utf8) }).encoded }

    /// The sizes of the parts of `stream` if it arrives in pieces of `pieceByteCount` bytes.
    private func parts(of stream: [UInt8], pieceByteCount: Int) -> [Int] {
        var (scanner, parts, start) = (StreamScanner(), [Int](), 0)
        for end in stride(from: pieceByteCount, to: stream.count + pieceByteCount, by: pieceByteCount) {
            while true {
                let count = Array(stream[start..<min(end, stream.count)]).withBytes {
                    scanner.nextPart(of: $0, isInTransaction: false)
                }
                guard count > 0 else { break }
                parts.append(count)
                start += count
            }
        }
        return parts
    }

    @Test(arguments: [1, 2, 7, 1000])
    func `is divided before and after transactions, wherever it is interrupted`(pieceByteCount: Int) {
        let (set, ping) = (command("SET", "MULTI", "EXEC"), command("ping"))
        let transaction = command("multi") + set + command("INCR", "n") + command("EXEC")

        let parts = parts(of: set + ping + transaction + transaction + ping, pieceByteCount: pieceByteCount)

        #expect(parts.suffix(3) == [transaction.count, transaction.count, ping.count])
        #expect(parts.dropLast(3).reduce(0, +) == set.count + ping.count)
    }

    @Test func `leaves damaged commands to the executor`() {
        for text in ["hello\r\n", "*1\r\n$-5\r\nx\r\n", "*1\r\n$x\r\n\r\n"] {
            var scanner = StreamScanner()
            let count = Array(text.utf8).withBytes { scanner.nextPart(of: $0, isInTransaction: false) }
            #expect(count == text.utf8.count, "\(text)")
        }
    }
}
