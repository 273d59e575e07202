// Tests the reading of LZ4 frames.

import ApusProtocol
import Testing

@testable import ApusPersistence

/// The content of a frame that arrives in pieces.
private func content(of frame: [UInt8], pieces: Int = .max) throws(LZ4Error) -> (content: [UInt8], isAtEnd: Bool) {
    let reader = LZ4FrameReader()
    var content: [UInt8] = []
    var offset = 0
    while offset < frame.count {
        let end = offset + min(pieces, frame.count - offset)
        frame.withBytes { reader.append($0[offset..<end]) }
        while let bytes = try reader.next() { content.append(bytes) }
        offset = end
    }
    return (content, reader.isAtEnd)
}

@Suite struct `An LZ4 frame` {
    private static let numbers = (0..<150_000).map { UInt8($0 % 251) }

    @Test(arguments: [1, 100, .max])
    func `is read in pieces of any size`(pieces: Int) throws {
        let (content, isAtEnd) = try content(of: GoldenFile.numbersInFrame, pieces: pieces)

        #expect(content == Self.numbers)
        #expect(isAtEnd)
    }

    @Test func `is incomplete wherever it is cut`() throws {
        for count in 0..<GoldenFile.valkey9InFrame.count {
            #expect(try !content(of: Array(GoldenFile.valkey9InFrame.prefix(count))).isAtEnd)
        }
    }

    /// If the length of a block is changed, the frame can be incomplete.
    @Test func `is refused or incomplete with any byte changed`() {
        for index in GoldenFile.valkey9InFrame.indices {
            var changed = GoldenFile.valkey9InFrame
            changed[index] ^= 1 << UInt8(index % 8)
            let result = Result { () throws(LZ4Error) in try content(of: changed) }
            if case .success(let (_, isAtEnd)) = result { #expect(!isAtEnd, "byte \(index)") }
        }
    }

    /// Passes random blocks directly to the decompressor, as a damaged frame without checksums would.
    @Test(arguments: 0..<100)
    func `is read or refused with changed bytes if it has no checksums`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let block = (0..<Int.random(in: 0..<100, using: &random)).map { _ in
            Bool.random(using: &random) ? UInt8.random(in: 0...20, using: &random) : 0xFF
        }
        let window = LZ4Window(blockByteCount: 1 << 16)
        for _ in 0..<5 {
            _ = block.withBytes { window.decompress($0) }
            #expect(window.block.count <= 1 << 16, "replay with seed \(seed)")
        }
    }

    @Test(arguments: [("", 0x02CC_5D05), ("a", 0x550D_7456), ("abc", 0x32D1_53FF)] as [(String, UInt32)])
    func `has checksums of XXH32`(text: String, expected: UInt32) {
        #expect(Array(text.utf8).withBytes { XXHash32.checksum(of: $0) } == expected)
    }

    /// The envelope is the one that Valkey 9.2 writes with `rdbcompression lz4`.
    @Test(arguments: [1, 50, .max])
    func `can contain an RDB file`(pieces: Int) throws {
        let envelope = Array("VCS".utf8) + [1, 1, 0, 1]

        #expect(try lines(of: envelope + GoldenFile.valkey9InFrame, pieces: pieces) == lines(of: GoldenFile.valkey9))
        #expect(try read(envelope + GoldenFile.valkey9InFrame + command("PING"), pieces: pieces).lines.last == "PING")
        #expect(throws: RDBFileError.self) { try lines(of: envelope + GoldenFile.valkey9InFrame.dropLast()) }
        #expect(throws: RDBFileError.self) { try lines(of: envelope + GoldenFile.valkey9InFrame.dropLast() + [0]) }
    }
}
