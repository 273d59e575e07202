// Tests the note of how far an append-only file is synced, also with damaged bytes.

import ApusCluster
import ApusPersistence
import ApusProtocol
import Testing

@testable import ApusStorage
@testable import ApusSystem

/// The first increment of a log, with ten bytes, and a place for its note.
private final class LogFiles {
    private var manifest = AOFManifest()
    private let partPath: String
    let notePath: String

    init() throws {
        partPath = "/tmp/" + manifest.addIncrement(for: "apus-synced-test-\(UInt64.random(in: .min ... .max))").name
        notePath = partPath + ".synced"
        try Files.replace(partPath, with: Array("0123456789".utf8))
    }

    deinit { for path in [partPath, notePath] { Files.remove(path) } }

    /// Nil if the note is refused.
    var lacksSyncedBytes: Bool? { SyncedEnd(at: notePath)?.isBeyond(manifest, in: "/tmp") }
}

@Suite struct `The note of the synced end` {
    @Test(arguments: [(1, 9, false), (1, 10, false), (1, 11, true), (2, 0, true), (0, Int.max, false)])
    func `shows whether the log has lost synced bytes`(sequence: Int, byteCount: Int, expected: Bool) throws {
        let files = try LogFiles()

        SyncedEnd(sequence: .max, byteCount: .max).write(to: files.notePath)
        SyncedEnd(sequence: Int64(sequence), byteCount: byteCount).write(to: files.notePath)

        #expect(files.lacksSyncedBytes == expected)
    }

    @Test func `counts only if it is two numbers`() throws {
        let numbers = ["0", "1", "-1", "10", "\(Int.max)", "\(Int.min)"].map { Array($0.utf8) }
        let others = ["9223372036854775808", "1e3", "0x1", "-", "1.0", "\0"].map { Array($0.utf8) } + [[0xFF]]
        let files = try LogFiles()
        var random = SeededGenerator(seed: 98)

        for _ in 0..<200 {
            let words = (0..<Int.random(in: 0...3, using: &random)).compactMap { _ in
                (numbers + others).randomElement(using: &random)
            }
            try Files.replace(files.notePath, with: Array(words.joined(separator: " ".utf8)))

            let isWhole = words.count == 2 && words.allSatisfy(numbers.contains)
            #expect((files.lacksSyncedBytes != nil) == isWhole, "\(words)")
        }
    }
}
