// Reads an LZ4 frame that arrives in pieces. Valkey 9.2 can compress a whole RDB file as one such frame.
//
//     4       0x184D2204
//     1       flags: version 1 (bits 6 and 7), independent blocks (5), checksums of blocks (4), size (3), checksum (2),
//             dictionary (0)
//     1       the greatest size of a block (bits 4 to 6)
//     [8]     the size of the content
//     1       the second byte of a checksum of the bytes since the flags
//     …       blocks: size (4 bytes; the highest bit means that it is not compressed), content, [checksum]
//     4       0
//     [4]     the checksum of the content
//
// The frame functions of liblz4 would link its second compressor, 48 KB, and do not tell the position of an error.
//
// - Source: the specification of the LZ4 frame format.

internal import ApusProtocol

/// The reason why a frame cannot be read.
public enum LZ4Error: Error, Equatable, Sendable {
    /// There is no frame, or its header is invalid or asks for an unknown version or a dictionary.
    case invalidHeader
    case invalidBlock
    case wrongChecksum
}

/// Memory: the unread input, one decompressed block of at most 4 MiB, and 64 KiB of earlier output. Thread: one at a
/// time.
final class LZ4FrameReader: FrameReader {
    private enum Phase { case header, blocks, checksum, end }

    let input = InputBuffer()
    /// The number of bytes that were read.
    private(set) var position = 0
    private var phase = Phase.header
    private var window = LZ4Window(blockByteCount: 0)
    private var greatestBlock = 0
    private var hasBlockChecksums = false
    private var hasChecksum = false
    private var checksum = XXHash32()

    private static let magic: UInt32 = 0x184D_2204

    var isAtEnd: Bool { phase == .end }

    func next() throws(LZ4Error) -> Bytes? {
        while true {
            switch phase {
            case .header: guard try readHeader() else { return nil }
            case .blocks:
                guard let isLast = try readBlock() else { return nil }
                guard isLast else { return window.block }
                phase = hasChecksum ? .checksum : .end
            case .checksum:
                guard input.count >= 4 else { return nil }
                guard input.bytes.word32(at: 0) == checksum.value else { throw .wrongChecksum }
                consume(4)
                phase = .end
            case .end: return nil
            }
        }
    }

    private func consume(_ count: Int) {
        input.consume(count)
        position += count
    }

    /// Returns false if the header has not arrived completely.
    private func readHeader() throws(LZ4Error) -> Bool {
        let bytes = input.bytes
        guard bytes.count >= 7 else { return false }
        let (flags, sizes) = (bytes[4], bytes[5])
        guard bytes.word32(at: 0) == Self.magic, flags & 0xC3 == 0x40, sizes & 0x8F == 0, sizes >= 0x40 else {
            throw .invalidHeader
        }
        let end = flags & 0x08 == 0 ? 6 : 14
        guard bytes.count > end else { return false }
        guard bytes[end] == UInt8(truncatingIfNeeded: XXHash32.checksum(of: bytes[4..<end]) >> 8) else {
            throw .wrongChecksum
        }
        (hasBlockChecksums, hasChecksum) = (flags & 0x10 != 0, flags & 0x04 != 0)
        greatestBlock = 1 << (8 + 2 * Int(sizes >> 4))
        window = LZ4Window(blockByteCount: greatestBlock)
        consume(end + 1)
        phase = .blocks
        return true
    }

    /// Reads a block into `window` and returns false, or reads the end mark and returns true. Returns nil if more bytes
    /// are needed.
    private func readBlock() throws(LZ4Error) -> Bool? {
        let bytes = input.bytes
        guard bytes.count >= 4 else { return nil }
        let head = bytes.word32(at: 0)
        guard head != 0 else {
            consume(4)
            return true
        }
        let (byteCount, isPlain) = (Int(head & 0x7FFF_FFFF), head >> 31 == 1)
        guard byteCount <= greatestBlock else { throw .invalidBlock }
        let end = 4 + byteCount
        guard bytes.count >= end + (hasBlockChecksums ? 4 : 0) else { return nil }
        let block = bytes[4..<end]
        if hasBlockChecksums, bytes.word32(at: end) != XXHash32.checksum(of: block) { throw .wrongChecksum }
        guard isPlain ? window.copy(block) : window.decompress(block) else { throw .invalidBlock }
        if hasChecksum { checksum.update(with: window.block) }
        consume(end + (hasBlockChecksums ? 4 : 0))
        return false
    }
}
