// The types and encodings of values, the blocks of long strings, and how entries are created, overwritten and freed.

public import ApusProtocol

/// The type of a value, as TYPE reports it. `Entry` requires at most 16 cases, numbered from 0 without gaps.
@frozen
public enum ValueType: UInt8, CaseIterable {
    case string = 0
    case list = 1
    case set = 2
    case sortedSet = 3
    case hash = 4
    case stream = 5
    /// Any other type: a `BoxedValue`.
    case boxed = 6

    /// The name that Redis uses. `Entry.typeName` also knows those of boxed types.
    public var name: StaticString {
        switch self {
        case .string: "string"
        case .list: "list"
        case .set: "set"
        case .sortedSet: "zset"
        case .hash: "hash"
        case .stream: "stream"
        case .boxed: "boxed"
        }
    }
}

/// The encoding of a value, as OBJECT ENCODING reports it. `Entry` requires at most 16 cases, numbered from 0 without
/// gaps.
@frozen
public enum Encoding: UInt8, CaseIterable {
    /// A string that was edited (as by APPEND), is longer than `longestEmbedded`, or is stored outside its entry.
    case raw = 0
    /// A string that is the canonical text of a 64-bit integer.
    case integer = 1
    /// A string of at most `longestEmbedded` bytes that is stored in its entry and was not edited.
    case embedded = 2
    /// All elements side by side in one block.
    case listpack = 3
    /// A set of integers, sorted.
    case integerSet = 4
    /// A list of listpacks.
    case quicklist = 5
    case hashTable = 6
    /// Sorted, with access by rank. Redis uses a skip list here, and this server a B+tree.
    case skiplist = 7
    case stream = 8
    case boxed = 9
    /// A `ColdValue`, which knows the encoding that clients see.
    case cold = 10

    /// The name that Redis uses.
    public var name: StaticString {
        switch self {
        case .raw: "raw"
        case .integer: "int"
        case .embedded: "embstr"
        case .listpack: "listpack"
        case .integerSet: "intset"
        case .quicklist: "quicklist"
        case .hashTable: "hashtable"
        case .skiplist: "skiplist"
        case .cold: "cold"
        case .stream: "stream"
        case .boxed: "boxed"
        }
    }

    /// The maximum length of a string that Redis reports as embstr, in bytes.
    static let longestEmbedded = 44
}

extension Entry {
    /// The type as TYPE reports it.
    public var typeName: StaticString { boxedType?.kind.name ?? type.name }

    private var boxedType: (any BoxedValue.Type)? { box?.type ?? cold?.boxedType }

    /// The encoding as OBJECT ENCODING reports it. Redis 7.0 reports every list as a quicklist, even a short one.
    public func encodingName(followsRedis70: Bool) -> StaticString {
        followsRedis70 && type == .list
            ? Encoding.quicklist.name : boxedType?.kind.encodingName ?? (cold?.encoding ?? encoding).name
    }
}

/// A value that is about to be stored in an entry.
enum Payload {
    case integer(Int64)
    case short(Bytes, Encoding)
    /// A string that is too long for the entry. The entry becomes the owner of the block.
    case outside(StringBlock)
    /// A value other than a string. The entry becomes its owner.
    case aggregate(Aggregate)
    /// The entry becomes the owner of its references.
    case cold(ColdValue)

    /// The size of the value part in the entry.
    @inline(__always)
    var byteCount: Int {
        switch self {
        case .integer, .outside, .aggregate: 8
        case .short(let bytes, _): bytes.count
        case .cold(let value): value.bytes.count
        }
    }

    /// The fields that `Header.payloadMask` covers: type, encoding, flag and length.
    @inline(__always)
    var headerBits: UInt64 {
        let (type, encoding, flags): (ValueType, Encoding, UInt64) =
            switch self {
            case .integer: (.string, .integer, 0)
            case .short(_, let encoding): (.string, encoding, 0)
            case .outside: (.string, .raw, Header.isOutside)
            case .aggregate(let aggregate): (aggregate.type, aggregate.encoding, Header.isOutside)
            case .cold(let value): (value.type, .cold, Header.isOutside | Header.isCold)
            }
        return UInt64(type.rawValue) | UInt64(encoding.rawValue) << 4 | flags | UInt64(byteCount) << 48
    }

    /// Writes the `byteCount` bytes of the value part to `destination`.
    @unsafe @inline(__always)
    func write(to destination: UnsafeMutableRawPointer) {
        switch self {
        case .integer(let number): unsafe destination.storeBytes(of: number, as: Int64.self)
        case .short(let bytes, _): unsafe bytes.copy(to: destination)
        case .cold(let value): unsafe value.bytes.copy(to: destination)
        case .outside(let block): unsafe destination.storeBytes(of: UInt(bitPattern: block.base), as: UInt.self)
        case .aggregate(let value): unsafe destination.storeBytes(of: UInt(bitPattern: value.base), as: UInt.self)
        }
    }
}

/// A string that is too long for its entry: its length, its capacity, then its bytes. While a snapshot copies the
/// string, a reference to the `StringCopy` replaces the capacity, and the `StringCopy` stores the capacity.
///
/// A block that was a client's input has the start of the request before its bytes. The top 16 bits of the length's word
/// have the size of this gap.
///
/// Memory: has one owner, usually the entry that points to it. Invariant: `0 ≤ count ≤ capacity`, and 16 + `gap` +
/// `capacity` bytes are allocated.
@safe @usableFromInline
struct StringBlock {
    @usableFromInline let base: UnsafeMutableRawPointer

    @usableFromInline
    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    /// Allocates a block for `count` bytes, which are not initialized.
    init(count: Int, capacity: Int, memory: Memory) {
        precondition(count >= 0 && count <= capacity, "a string is larger than its block")
        unsafe base = memory.allocate(16 + capacity)
        unsafe base.storeBytes(of: count, as: Int.self)
        unsafe base.storeBytes(of: capacity, toByteOffset: 8, as: Int.self)
    }

    init(copying bytes: Bytes, memory: Memory) {
        self.init(count: bytes.count, capacity: bytes.count, memory: memory)
        unsafe content.copyMemory(from: bytes.base, byteCount: bytes.count)
    }

    /// Takes the block of `input`, which contains `bytes`. Fails if a copy would be quick, or would need less memory.
    init?(taking bytes: Bytes, from input: InputBuffer, memory: Memory) {
        guard let offset = input.offset(of: bytes), case let gap = offset - InputBuffer.margin, gap < 1 << 15,
            SizeClass.byteCount(offset + bytes.count) == SizeClass.byteCount(16 + bytes.count),
            let pin = PinnedBytes.pinIfHuge(bytes),
            let block = unsafe input.giveBlockAway(ofByteCount: offset + bytes.count, keptBy: pin)
        else { return nil }
        unsafe base = block
        unsafe base.storeBytes(of: gap << 48 | bytes.count, as: Int.self)
        unsafe base.storeBytes(of: bytes.count, toByteOffset: 8, as: Int.self)
        memory.countAllocatorBytes(usedBytes)
    }

    @usableFromInline var count: Int {
        @inlinable get { unsafe base.load(as: Int.self) & (1 << 48 - 1) }
        nonmutating set {
            precondition(newValue >= 0 && newValue <= capacity, "a string is larger than its block")
            unsafe base.storeBytes(of: gap << 48 | newValue, as: Int.self)
        }
    }
    @usableFromInline var gap: Int { @inlinable get { unsafe base.load(as: Int.self) >> 48 } }
    /// Whether the worker that received the string may still read it as an argument, for example for MONITOR.
    var isReadAsArgument: Bool { gap > 0 && PinnedBytes.isPinned(bytes) }
    var capacity: Int {
        let capacity = unsafe base.load(fromByteOffset: 8, as: Int.self)
        return capacity >= 0 ? capacity : stringCopy?.capacity ?? 0
    }
    @usableFromInline var content: UnsafeMutableRawPointer { @inlinable get { unsafe base + 16 + gap } }
    @usableFromInline var bytes: Bytes { @inlinable get { unsafe Bytes(base: content, count: count) } }

    /// The requested size of the block.
    var byteCount: Int { 16 + gap + capacity }
    /// The bytes of partition memory that the block uses.
    var usedBytes: Int { SizeClass.byteCount(byteCount) }

    /// Frees the block, unless a snapshot still needs the string. The snapshot then frees it.
    func free(to memory: Memory) {
        if let stringCopy, stringCopy.takeOver() { return }
        unsafe memory.free(base, byteCount: byteCount)
    }

    /// Moves the block if its chunk is being defragmented. `correct` receives the new block and updates the pointer to
    /// it.
    func evacuate(in memory: Memory, _ correct: (StringBlock) -> Void) {
        unsafe memory.evacuate(base, byteCount: byteCount) { correct(unsafe StringBlock(base: $0)) }
    }
}

extension Entry {
    /// The maximum size of an entry that contains the bytes of its string. A longer string has its own block, so that
    /// it can grow by doubling and is not copied when an expiry is set or removed.
    static let largest = 1024

    /// Allocates and writes an entry for `key`. Its access bits are zero.
    static func make(_ key: Bytes, expiry: Int64?, payload: Payload, memory: Memory) -> Entry {
        let byteCount = byteCount(keyCount: key.count, hasExpiry: expiry != nil, payload: payload.byteCount)
        let entry = unsafe Entry(base: memory.allocate(byteCount))
        entry.write(key, expiry: expiry, payload: payload)
        return entry
    }

    static func byteCount(keyCount: Int, hasExpiry: Bool, payload: Int) -> Int {
        8 + (hasExpiry ? 8 : 0) + (keyCount >= Header.longKeyMark ? 8 : 0) + keyCount + payload
    }

    /// Writes the entry into its allocation, which must be large enough. `key` may be a part of this entry, but
    /// `payload` must not.
    func write(_ key: Bytes, expiry: Int64?, payload: Payload) {
        var header = payload.headerBits
        header |= UInt64(min(key.count, Header.longKeyMark)) << 40
        if expiry != nil { header |= Header.hasExpiry }
        if key.count >= Header.longKeyMark { header |= Header.hasLongKey }

        let keyOffset = Header.keyOffset(header)
        unsafe (base + keyOffset).copyMemory(from: key.base, byteCount: key.count)  // `key` may be in this entry.
        self.header = header
        if let expiry { expiryTime = expiry }
        if key.count >= Header.longKeyMark {
            unsafe base.storeBytes(of: key.count, toByteOffset: keyOffset - 8, as: Int.self)
        }
        unsafe payload.write(to: base + keyOffset + key.count)
    }

    /// Replaces the value if the new one needs a block of the same size. The key and the expiry stay. Memory that the
    /// old value had outside the entry must already be freed. Returns false if the size does not match.
    @inline(__always)
    func rewrite(_ payload: Payload) -> Bool {
        let header = header
        let offset = valueOffset(header)
        let payloadCount = payload.byteCount
        let previousCount = Header.valueCount(header)
        guard
            payloadCount == previousCount
                || SizeClass.byteCount(offset + payloadCount) == SizeClass.byteCount(offset + previousCount)
        else { return false }
        self.header = header & ~Header.payloadMask | payload.headerBits
        unsafe payload.write(to: base + offset)
        return true
    }

    /// Overwrites the string inside the entry with `text`. Returns false if the type, the encoding or the length
    /// differs. The entry must have no expiry and no long key.
    @inline(__always)
    func overwrite(_ text: Bytes) -> Bool {
        let header = header
        assert(header & (Header.hasExpiry | Header.hasLongKey) == 0)
        let encoding = text.count <= Encoding.longestEmbedded ? Encoding.embedded : .raw
        // `headerBits` keeps only the low 16 bits of the length.
        guard text.count <= UInt16.max, header & Header.payloadMask == Payload.short(text, encoding).headerBits else {
            return false
        }
        unsafe text.copy(to: base + 8 + Header.shortKeyCount(header))
        return true
    }

    /// The value part. If it is written to another entry, that entry owns the blocks to which it points.
    var payload: Payload {
        if let cold { return .cold(cold) }
        if type != .string { return .aggregate(aggregate) }
        if isOutside { return .outside(block) }
        switch string {
        case .integer(let number): return .integer(number)
        case .bytes(let bytes): return .short(bytes, encoding)
        }
    }

    /// The bytes of partition memory that the entry and its value use.
    var usedBytes: Int { SizeClass.byteCount(byteCount) + outsideUsedBytes }

    /// The part of `usedBytes` that is outside the entry.
    var outsideUsedBytes: Int {
        guard isOutside, !isCold else { return 0 }
        return type == .string ? block.usedBytes : aggregate.usedBytes
    }

    /// Frees the entry and its value. A value that a snapshot is copying passes to the snapshot instead.
    func free(to memory: Memory) {
        freeOutside(to: memory)
        freeEntryOnly(to: memory)
    }

    /// Frees the memory that the value has outside the entry. The caller must then replace the value or free the entry.
    func freeOutside(to memory: Memory) {
        guard isOutside else { return }
        if let cold { return cold.release() }
        if type == .string { block.free(to: memory) } else { aggregate.free(to: memory) }
    }

    /// Frees the entry only. The memory that its value has outside must already be freed or have another owner.
    func freeEntryOnly(to memory: Memory) { unsafe memory.free(base, byteCount: byteCount) }
}
