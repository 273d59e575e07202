// A block of a stream: consecutive entries in one listpack, with the same elements as in RDB files. The last block has
// the full form (see `Listpack`) when entries are appended to it. All others are bare.
//
//     count  deleted  n  field 1 … field n  0                the master entry, with the first entry's fields
//     flags  ms  sequence  value 1 … value n  size           an entry with the fields of the master entry
//     flags  ms  sequence  m  field 1  value 1 … value m  size     an entry with its own fields
//
// `ms` and `sequence` are differences from the id of the block, which is the id of its first entry. `size` is the
// number of the entry's other listpack elements, and serves to read a block in the full form backwards. A deleted entry
// stays in its place and has a flag.

internal import ApusProtocol

/// A block in the tree of its stream.
@safe
struct StreamBlock: BitwiseCopyable {
    let id: StreamID
    private let base: UnsafeMutableRawPointer
    /// The offset of the last entry in a bare block. Trimming by id needs it often. 0 in the full form.
    let lastOffset: UInt32
    /// The number of the block in the copy that a snapshot is making, counted from 1. 0: the copy does not need this
    /// block, or there is no copy.
    var copyNumber: UInt32 = 0

    init(id: StreamID, pack: Listpack, lastOffset: UInt32) {
        self.id = id
        unsafe base = pack.base
        self.lastOffset = lastOffset
    }

    /// Creates a block with a listpack in the full form.
    init(id: StreamID, pack: Listpack) { self.init(id: id, pack: pack, lastOffset: 0) }

    var pack: Listpack { unsafe Listpack(base: base) }

    func copy(to memory: Memory) -> StreamBlock {
        StreamBlock(id: id, pack: pack.copy(to: memory), lastOffset: lastOffset)
    }

    /// Returns the block in memory that may be changed. If a snapshot has pinned the block, it is copied and freed.
    func unpinned(memory: Memory) -> StreamBlock {
        guard PinnedBytes.isPinned(pack.block) else { return self }
        defer { pack.free(to: memory) }
        return copy(to: memory)
    }

    /// Moves the block if its chunk is being defragmented. Returns the moved block, or nil if it was not moved.
    func evacuated(in memory: Memory) -> StreamBlock? {
        var moved: StreamBlock?
        unsafe memory.evacuate(base, byteCount: pack.byteCount) {
            moved = StreamBlock(id: id, pack: unsafe Listpack(base: $0), lastOffset: lastOffset)
        }
        return moved
    }

    /// Returns the block in the given form. If it had another form, the old listpack is freed.
    func converted(to form: Listpack.Form, memory: Memory) -> StreamBlock {
        let full = StreamBlock(id: id, pack: pack.converted(to: form, memory: memory))
        guard form == .bare else { return full }
        let lastOffset = StreamBlockReader(full).entryOffsets.last ?? 0
        return StreamBlock(id: id, pack: full.pack, lastOffset: lastOffset)
    }
}

enum BlockOrder: TreeContent {
    typealias Element = StreamBlock
    typealias Separator = StreamID

    @inline(__always)
    static func separator(of element: StreamBlock) -> StreamID { element.id }
}

enum StreamEntryFlags {
    static let deleted: Int64 = 1
    static let sameFields: Int64 = 2
    static let all = deleted | sameFields
}

/// The contents of the master entry of a block, and access to the entries after it.
struct StreamBlockReader {
    let id: StreamID
    let pack: Listpack
    /// The number of entries that are not deleted.
    let count: Int
    let deletedCount: Int
    let fieldCount: Int
    /// The offset of the master fields, which are followed by a zero.
    fileprivate let fieldsOffset: Int
    /// The offset of the first entry, or the end.
    let firstOffset: Int
    /// The offset of the last entry in a bare block.
    let lastOffset: Int?

    init(_ block: StreamBlock) {
        id = block.id
        pack = block.pack
        lastOffset = block.lastOffset == 0 ? nil : Int(block.lastOffset)
        var cursor = ListpackCursor(pack)
        count = cursor.number()
        deletedCount = cursor.number()
        fieldCount = cursor.number()
        fieldsOffset = cursor.offset
        cursor.skip(fieldCount + 1)
        firstOffset = cursor.offset
    }

    /// The entry whose flags are at `offset`. Nil at the end.
    func entry(at offset: Int) -> StreamEntry? {
        offset < pack.endOffset ? StreamEntry(in: self, at: offset) : nil
    }

    /// The entry that ends at `offset` in a block of the full form. Nil before the first one.
    private func entry(endingAt offset: Int) -> StreamEntry? {
        guard offset > firstOffset, var start = pack.previous(before: offset) else { return nil }
        guard case .integer(let size) = pack[start] else { preconditionFailure("an entry does not end with its size") }
        for _ in 0..<size {
            guard let previous = pack.previous(before: start) else {
                preconditionFailure("an entry begins before its block")
            }
            start = previous
        }
        return StreamEntry(in: self, at: start)
    }

    /// Visits the entries backwards, including deleted ones, until `body` returns false.
    ///
    /// - Returns: false if `body` returned false.
    func visitBackwards(_ body: (StreamEntry) -> Bool) -> Bool {
        if let lastOffset {
            // Many callers need only the last entry. The others of a bare block must be found from its front.
            guard body(StreamEntry(in: self, at: lastOffset)) else { return false }
            for offset in entryOffsets.dropLast().reversed() {
                guard body(StreamEntry(in: self, at: Int(offset))) else { return false }
            }
            return true
        }
        var offset = pack.endOffset
        while let entry = entry(endingAt: offset) {
            guard body(entry) else { return false }
            offset = entry.offset
        }
        return true
    }

    /// The offsets of all entries.
    fileprivate var entryOffsets: [UInt32] {
        var offsets: [UInt32] = []
        offsets.reserveCapacity(count + deletedCount)
        var cursor = ListpackCursor(pack, at: firstOffset)
        while cursor.offset < pack.endOffset {
            offsets.append(UInt32(cursor.offset))
            let flags = cursor.integer()
            cursor.skip(2)
            let elementCount = flags & StreamEntryFlags.sameFields != 0 ? fieldCount : cursor.number() * 2
            cursor.skip(elementCount + 1)
        }
        return offsets
    }

    /// The id of the last entry, even if it is deleted.
    var lastID: StreamID {
        if let lastOffset { return StreamEntry(in: self, at: lastOffset).id }
        return entry(endingAt: pack.endOffset)?.id ?? id
    }

    /// Whether `fields` are those of the master entry.
    ///
    /// - Parameter fields: field, value, field, value, …
    func hasFields(of fields: Arguments) -> Bool {
        guard fields.count == fieldCount * 2 else { return false }
        var cursor = ListpackCursor(pack, at: fieldsOffset)
        for index in 0..<fieldCount where !SearchText(fields[index * 2]).isEqual(to: cursor.value()) {
            return false
        }
        return true
    }
}

/// An entry of a stream. It is valid until the next change of the stream.
public struct StreamEntry {
    public let id: StreamID
    private let reader: StreamBlockReader
    /// The offset of the flags.
    let offset: Int
    let flags: Int64
    public let fieldCount: Int
    /// The offset of the first value, or of the first field if the entry has its own fields.
    private let contentOffset: Int

    init(in reader: StreamBlockReader, at offset: Int) {
        self.reader = reader
        self.offset = offset
        var cursor = ListpackCursor(reader.pack, at: offset)
        flags = cursor.integer()
        let (milliseconds, sequence) = (cursor.integer(), cursor.integer())
        id = reader.id.advanced(milliseconds: milliseconds, sequence: sequence)
        fieldCount = flags & StreamEntryFlags.sameFields != 0 ? reader.fieldCount : cursor.number()
        contentOffset = cursor.offset
    }

    var isDeleted: Bool { flags & StreamEntryFlags.deleted != 0 }
    private var hasMasterFields: Bool { flags & StreamEntryFlags.sameFields != 0 }

    /// The end of this entry, where the next one begins.
    var endOffset: Int {
        var cursor = ListpackCursor(reader.pack, at: contentOffset)
        cursor.skip((hasMasterFields ? fieldCount : fieldCount * 2) + 1)
        return cursor.offset
    }

    /// Visits the fields with their values, in order.
    public func forEachField(_ body: (_ field: StringValue, _ value: StringValue) -> Void) {
        var content = ListpackCursor(reader.pack, at: contentOffset)
        var fields = ListpackCursor(reader.pack, at: reader.fieldsOffset)
        for _ in 0..<fieldCount {
            let field = hasMasterFields ? fields.value() : content.value()
            body(field, content.value())
        }
    }
}

/// Reads the elements of a listpack in order. The caller must know which elements there are.
struct ListpackCursor {
    private let pack: Listpack
    private(set) var offset: Int

    init(_ pack: Listpack, at offset: Int? = nil) {
        self.pack = pack
        self.offset = offset ?? Listpack.headerByteCount
    }

    @inline(__always)
    mutating func value() -> StringValue {
        let value = pack[offset]
        offset = pack.end(of: offset)
        return value
    }

    @inline(__always)
    mutating func integer() -> Int64 {
        guard case .integer(let number) = value() else { preconditionFailure("the element is not a number") }
        return number
    }

    /// Reads a count.
    mutating func number() -> Int { Int(integer()) }

    mutating func skip(_ count: Int) { offset = pack.offset(count, elementsAfter: offset, upTo: .max) }
}

// MARK: - Writing

extension StreamBlock {
    /// Creates an empty block for entries from `id` on. Its master entry gets the fields of the first entry.
    static func make(id: StreamID, fields: Arguments, memory: Memory) -> StreamBlock {
        var pack = Listpack(.full, memory: memory)
        pack.append(ListpackElement(0), memory: memory)
        pack.append(ListpackElement(0), memory: memory)
        pack.append(ListpackElement(Int64(fields.count / 2)), memory: memory)
        for index in stride(from: 0, to: fields.count, by: 2) {
            pack.append(ListpackElement(fields[index]), memory: memory)
        }
        pack.append(ListpackElement(0), memory: memory)
        return StreamBlock(id: id, pack: pack)
    }

    /// Returns the block with another entry at its end.
    ///
    /// - Parameter fields: field, value, field, value, …
    func appending(_ id: StreamID, fields: Arguments, memory: Memory) -> StreamBlock {
        let reader = StreamBlockReader(self)
        let isSame = reader.hasFields(of: fields)
        var pack = pack
        let difference = id.offset(from: self.id)
        pack.append(ListpackElement(isSame ? StreamEntryFlags.sameFields : 0), memory: memory)
        pack.append(ListpackElement(difference.milliseconds), memory: memory)
        pack.append(ListpackElement(difference.sequence), memory: memory)
        let count = fields.count / 2
        if !isSame { pack.append(ListpackElement(Int64(count)), memory: memory) }
        for index in 0..<fields.count where !isSame || index % 2 == 1 {
            pack.append(ListpackElement(fields[index]), memory: memory)
        }
        pack.append(ListpackElement(Int64(isSame ? count + 3 : count * 2 + 4)), memory: memory)
        return StreamBlock(id: self.id, pack: pack).counting(1, deleted: 0, from: reader, memory: memory)
    }

    /// Returns the block with `entry` marked as deleted. The other entries stay in their places.
    func deleting(_ entry: StreamEntry, memory: Memory) -> StreamBlock {
        var pack = pack
        // The flags take one byte with and without this bit.
        pack.replace(at: entry.offset, with: ListpackElement(entry.flags | StreamEntryFlags.deleted), memory: memory)
        return StreamBlock(id: id, pack: pack, lastOffset: lastOffset)
    }

    /// Returns the block with new counts: `count` and `deleted` are added to the counts in `reader`.
    func counting(_ count: Int, deleted: Int, from reader: StreamBlockReader, memory: Memory) -> StreamBlock {
        var pack = pack
        let previous = pack.byteCount
        let first = Listpack.headerByteCount
        pack.replace(at: first, with: ListpackElement(Int64(reader.count + count)), memory: memory)
        let second = pack.end(of: first)
        pack.replace(at: second, with: ListpackElement(Int64(reader.deletedCount + deleted)), memory: memory)
        // The counts may take more or fewer bytes than before.
        let moved = lastOffset == 0 ? 0 : Int(lastOffset) + pack.byteCount - previous
        return StreamBlock(id: id, pack: pack, lastOffset: UInt32(moved))
    }
}
