// Reads an RDB file that arrives in pieces, from a disk or a socket.
//
// The reader finds the end of each key without decoding its value. So one thread can read while others decode.
//
// Valkey 9.2 can compress a whole file: "VCS", a version, the compression, 0, 1, and then a frame of LZ4 or Zstandard.
// The reader decompresses such a file. Offsets then refer to the decompressed data, except for `positionInFile` and errors in the
// frame.

public import ApusProtocol

/// The rules by which files and DUMP payloads are accepted.
public struct RDBReadingRules: Sendable {
    /// Whether data of modules are skipped. Otherwise they are an error, since the server could not save them again.
    public var skipsModuleData = false
    /// Whether the checksum at the end is verified. In a file, but not in a DUMP payload, zero means "no checksum".
    public var checksChecksum = true
    /// Whether unknown, newer RDB versions are accepted. An unknown type or opcode is still an error.
    public var acceptsNewerVersions = false
    /// The boxed types that can be read.
    public var valueTypes: [any StoredValue.Type]
    /// The modules whose data outside of keys can be read.
    public var moduleNames: [String]
    /// The limit for a bitmap that becomes a string, in bytes.
    public var longestString = usualLongestString
    /// The bytes that the values of a file may need beyond `greatestExpansion` times its size.
    /// Sparse bitmaps, shared field names and Zstandard have no such bound of their own.
    public var greatestGrowth = Int.max
    /// The size of the file if it is known. Otherwise the bytes that were read so far count as its size.
    public var fileByteCount = 0

    static let greatestExpansion = 256
    public static let usualLongestString = 512 << 20

    public init(valueTypes: [any StoredValue.Type] = [], moduleNames: [String] = []) {
        self.valueTypes = valueTypes
        self.moduleNames = moduleNames
    }
}

/// An incremental parser for RDB files. Call `append` or `fill` with the next bytes, then `next` until it returns nil,
/// and so on. Call `finish` when there are no more bytes. A reader must not be used after an error.
///
/// Memory: the buffer for a large item grows up to about twice the item's size. It grows with the bytes that arrive,
/// not with lengths that the file declares. Thread: one at a time.
public final class RDBFileReader {
    private enum Phase { case magic, items, checksum, end }

    private let rules: RDBReadingRules
    private var phase = Phase.magic
    private var items = RDBItemDecoder(version: .redis7)

    /// Decompresses the file; nil if it is not compressed.
    private var frame: (any FrameReader)?
    private var block = RDBBlock(capacity: RDBBlock.usualCapacity)
    /// The position of the block's first byte in the file.
    private var blockPosition = 0
    /// The offset in the block where the current item begins. Between two items it equals `offset`.
    private var itemStart = 0
    /// The offset in the block up to which the current item was skipped.
    private var offset = 0
    private var skipper = RDBSkipper(.nothing)
    private var checksum = CRC64()
    /// The offset in the block up to which `checksum` includes the bytes.
    private var summedEnd = 0
    /// The sum of the sizes of bitmaps and compact hashes in their plain forms.
    private var expandedByteCount = 0

    public init(_ rules: RDBReadingRules = RDBReadingRules()) { self.rules = rules }

    /// Whether a file is for this reader, and does not begin with commands. RDB files begin with "REDIS", "VALKEY" or, if
    /// they are compressed, "VCS". One byte decides, because a file may arrive in pieces.
    public static func recognizes(_ start: Bytes) -> Bool { !start.isEmpty && "RV".utf8.contains(start[0]) }

    /// The number of bytes that were read, after their decompression.
    public var position: Int { blockPosition + offset }
    /// The number of bytes that were read, before their decompression.
    public var positionInFile: Int { frame.map { $0.position + Self.envelopeByteCount } ?? position }

    /// Whether the end of the file was read.
    public var isAtEnd: Bool { phase == .end && frame?.isAtEnd ?? true }

    /// The size of the block that the reader has allocated.
    public var allocatedByteCount: Int { block.capacity }

    /// The bytes after the RDB data, once `isAtEnd` is true. In an append-only file, these are the first commands.
    public var rest: Bytes { frame?.rest ?? block.bytes[offset..<block.count] }

    // MARK: Bytes in

    public func append(_ bytes: Bytes) {
        if let frame { frame.append(bytes) } else { add(bytes) }
    }

    private func add(_ bytes: Bytes) {
        makeRoom(for: bytes.count)
        block.append(bytes)
    }

    /// Lets the closure write at most `limit` bytes into the reader's buffer. Returns the closure's result: the number
    /// of bytes written, or a negative number on failure.
    public func fill(atMost limit: Int, _ fill: (UnsafeMutableRawPointer, Int) -> Int) -> Int {
        if let frame { return unsafe frame.fill(atMost: limit, fill) }
        makeRoom(for: limit)
        return unsafe block.fill(atMost: limit, fill)
    }

    /// Moves the unread bytes to a new block if `count` more bytes do not fit. The new block is at least twice as large
    /// as the unread bytes, so a large item is moved only a few times. An enlarged block is also replaced once its
    /// large item is read, because later keys in the block would keep it allocated.
    private func makeRoom(for count: Int) {
        guard block.capacity - block.count < count || itemStart >= RDBBlock.usualCapacity else { return }
        sum(until: itemStart)
        let unread = block.bytes[itemStart..<block.count]
        let larger = RDBBlock(capacity: max(RDBBlock.usualCapacity, unread.count * 2, unread.count + count))
        if unread.count < RDBBlock.largeByteCount {
            larger.append(unread)
        } else {
            unsafe RDBBlock.drain(unread, into: larger.append)
        }
        block = larger
        blockPosition += itemStart
        offset -= itemStart
        (itemStart, summedEnd) = (0, 0)
    }

    private func sum(until end: Int) {
        if rules.checksChecksum { checksum.update(with: block.bytes[summedEnd..<end]) }
        summedEnd = end
    }

    // MARK: Items out

    /// Returns the next item; nil if more bytes are needed or the end was reached.
    public func next() throws(RDBFileError) -> RDBItem? {
        while true {
            if let item = try nextDecompressed() { return item }
            guard let frame else { return nil }
            do {
                guard let bytes = try frame.next() else { return nil }
                add(bytes)
            } catch {
                throw RDBFileError(.brokenFrame("\(error)"), at: positionInFile)
            }
            try checkGrowth()
        }
    }

    private func checkGrowth() throws(RDBFileError) {
        let needed = (frame == nil ? 0 : blockPosition + block.count) + expandedByteCount
        guard
            needed - RDBReadingRules.greatestExpansion * max(positionInFile, rules.fileByteCount) > rules.greatestGrowth
        else { return }
        throw failure(.growsTooMuch(limit: rules.greatestGrowth), at: itemStart)
    }

    private func nextDecompressed() throws(RDBFileError) -> RDBItem? {
        while true {
            switch phase {
            case .magic: return try readMagic()
            case .items:
                guard try skipItem() else { return nil }
                let item = try readItem()
                // The thread that decodes a large value discards its bytes.
                if offset - itemStart >= RDBBlock.largeByteCount { sum(until: offset) }
                itemStart = offset
                if let item { return item }
            case .checksum: return try readChecksum()
            case .end: return nil
            }
        }
    }

    /// Checks that the end of the file was read.
    public func finish() throws(RDBFileError) {
        guard !isAtEnd else { return }
        throw failure(.endsTooEarly, at: block.count)
    }

    private static let envelopeByteCount = 7

    private func makeFrameReader() -> (any FrameReader)? {
        func hasCodec(_ codec: UInt8) -> Bool { block.bytes.hasPrefix(Array("VCS".utf8) + [1, codec, 0, 1]) }
        if hasCodec(1) { return LZ4FrameReader() }
        return hasCodec(2) ? ZstdFrameReader() : nil
    }

    private func readMagic() throws(RDBFileError) -> RDBItem? {
        if frame == nil, let frame = makeFrameReader() {
            frame.append(block.bytes[Self.envelopeByteCount..<block.count])
            self.frame = frame
            block = RDBBlock(capacity: RDBBlock.usualCapacity)
            return nil
        }
        guard block.count >= RDBVersion.magicByteCount else { return nil }
        let version = try RDBVersion(magic: block.bytes[0..<RDBVersion.magicByteCount], rules)
        items = RDBItemDecoder(version: version, valueTypes: rules.valueTypes)
        items.longestString = rules.longestString
        offset = RDBVersion.magicByteCount
        itemStart = offset
        phase = .items
        return .version(version)
    }

    /// Moves `offset` to the end of the current item. Returns false if the item has not arrived completely.
    private func skipItem() throws(RDBFileError) -> Bool {
        let bytes = block.bytes
        if offset == itemStart {
            guard offset < bytes.count else { return false }
            guard let layout = items.layout(of: bytes[offset]) else {
                throw failure(.unreadableItem(bytes[offset]), at: offset)
            }
            skipper = RDBSkipper(layout)
            offset += 1
        }
        do {
            return try skipper.skip(bytes, from: &offset, items.templates)
        } catch {
            throw failure(.data(error), at: error.offset)
        }
    }

    /// Decodes the item whose end `skipItem` has found. Returns nil for the end opcode, and for items that
    /// belong to the next key.
    private func readItem() throws(RDBFileError) -> RDBItem? {
        let opcode = block.bytes[itemStart]
        if opcode == RDBOpcode.end {
            sum(until: offset)
            phase = .checksum
            return nil
        }
        guard items.canDecode(opcode) else {
            throw failure(.unreadableType(opcode, items.version), at: itemStart)
        }
        var item: RDBItem?
        do {
            item = try items.decode(block, itemStart..<offset, at: blockPosition)
        } catch {
            throw failure(.data(error), at: error.offset)
        }
        // LZF alone stays below `greatestExpansion`, but within a frame it multiplies the frame's expansion.
        let inflated = frame == nil ? 0 : Int(min(skipper.inflatedByteCount, 1 << 40))
        if case let byteCount = inflated + (items.expandedByteCount.take() ?? 0), byteCount > 0 {
            expandedByteCount += byteCount
            try checkGrowth()
        }
        if case .moduleData(let data) = item, !rules.moduleNames.contains(data.name) {
            guard !data.isPlaceholder else { return nil }
            item = .skippedModule(name: data.name, key: nil)
        }
        guard case .skippedModule(let name, _) = item, !rules.skipsModuleData else { return item }
        throw failure(.moduleData(name: name), at: itemStart)
    }

    private func readChecksum() throws(RDBFileError) -> RDBItem? {
        if items.version.hasChecksum {
            guard block.count - offset >= 8 else { return nil }
            let expected = block.bytes.word64(at: offset)
            hasChecksum = expected != 0
            if rules.checksChecksum, expected != 0, expected != checksum.value {
                throw failure(.wrongChecksum(expected: expected, actual: checksum.value), at: offset)
            }
            offset += 8
        }
        itemStart = offset
        phase = .end
        return .end
    }

    /// - Parameter offset: where the error is in the block.
    private func failure(_ reason: RDBFileError.Reason, at offset: Int) -> RDBFileError {
        RDBFileError(reason, at: blockPosition + offset, key: currentKey)
    }

    /// The first byte of the item that is being read; nil between two items.
    var currentOpcode: UInt8? { phase == .items && offset > itemStart ? block.bytes[itemStart] : nil }

    /// Whether the file's checksum is not zero; nil until the checksum is read, and for RDB versions without checksums.
    private(set) var hasChecksum: Bool?

    /// Whether only the checksum is missing.
    var isBeforeChecksum: Bool { phase == .checksum }

    /// The name of the key that is being read; nil if the item is not a key, or the name is incomplete or invalid.
    private var currentKey: [UInt8]? {
        guard let opcode = currentOpcode, RDBItemDecoder.isKey(opcode) else { return nil }
        var decoder = RDBDecoder(block.bytes, version: items.version, from: itemStart + 1)
        return try? decoder.readString().array
    }
}
