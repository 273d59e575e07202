// A node of a list: a listpack, or a single huge element. It may be compressed.

public import ApusProtocol

/// The maximum size of a node: Redis's `list-max-listpack-size`.
struct ListNodeLimit {
    let byteCount: Int
    let count: Int
    /// An element of at least this many bytes gets its own node.
    private let aloneFrom: Int

    /// - Parameter setting: a positive value is the maximum number of elements, which may use 8 kB together; −1 … −5
    ///   mean 4, 8, 16, 32 or 64 kB.
    @inline(__always)
    init(_ setting: Int, aloneFrom: Int = .max) {
        self.aloneFrom = aloneFrom
        byteCount = setting < 0 ? 2048 << min(5, -setting) : 8192
        count = setting < 0 ? .max : max(1, setting)
    }

    /// Whether `element` fits into `pack`, which has `count` elements.
    ///
    /// The sizes are those of a listpack in the full form, as in Redis.
    @inline(__always)
    func hasRoom(in pack: Listpack, count: Int, for element: ListpackElement) -> Bool {
        let elementByteCount = element.byteCount(in: .full)
        return count < self.count && elementByteCount < aloneFrom
            && pack.hasRoom(for: elementByteCount, inFull: byteCount)
    }

    /// Whether `element` is so large that it needs its own node.
    func isExceeded(by element: ListpackElement) -> Bool {
        let elementByteCount = element.byteCount(in: .full)
        return Listpack.headerByteCount + elementByteCount + 1 > byteCount || elementByteCount >= aloneFrom
    }
}

/// The contents of a node, lent for reading.
public enum ListNodeContent {
    case listpack(Listpack)
    case element(Bytes)

    /// The number of elements.
    public var count: Int {
        switch self {
        case .listpack(let pack): pack.count
        case .element: 1
        }
    }

    public func forEach(_ body: (StringValue) -> Void) {
        switch self {
        case .listpack(let pack):
            _ = pack.visit(from: 0, backwards: false) { element in
                body(element)
                return true
            }
        case .element(let bytes): body(.bytes(bytes))
        }
    }
}

/// A node as the quicklist stores it: two words.
///
/// Memory: the block belongs to the list. Blocks are aligned to eight bytes, so the lowest three bits of `word` can
/// store the `Kind`.
@safe
struct ListNode {
    enum Kind: UInt {
        case listpack = 0
        case plain = 1
        case compressedListpack = 2
        case compressedPlain = 3
    }

    private static let kindMask: UInt = 7
    private var word: UInt
    private let storedCount: UInt32
    /// The number of the node in the copy that a snapshot is making, counted from 1. 0: the copy does not need this
    /// node, or there is no copy.
    var copyNumber: UInt32 = 0

    private init(_ kind: Kind, _ base: UnsafeMutableRawPointer, count: Int) {
        word = UInt(bitPattern: base) | kind.rawValue
        storedCount = UInt32(truncatingIfNeeded: count)  // The count fits, because a listpack is below 1 GiB.
    }

    /// The number of elements.
    var count: Int { @inline(__always) get { Int(storedCount) } }

    init(_ pack: Listpack, count: Int) { unsafe self.init(.listpack, pack.base, count: count) }

    /// Creates a node with a single huge element.
    init(copying element: Bytes, memory: Memory) {
        unsafe self.init(.plain, StringBlock(copying: element, memory: memory).base, count: 1)
    }

    var kind: Kind { @inline(__always) get { unsafe Kind(rawValue: word & Self.kindMask).unsafelyUnwrapped } }

    private var base: UnsafeMutableRawPointer {
        unsafe UnsafeMutableRawPointer(bitPattern: word & ~Self.kindMask).unsafelyUnwrapped
    }

    /// The elements of a node of the kind `.listpack`.
    var pack: Listpack {
        @inline(__always) get {
            assert(kind == .listpack)
            return unsafe Listpack(base: base)
        }
    }

    private var block: StringBlock { unsafe StringBlock(base: base) }
    private var compressed: CompressedBlock { unsafe CompressedBlock(base: base) }

    /// The bytes of partition memory that the block uses.
    var usedBytes: Int {
        switch kind {
        case .listpack: pack.usedBytes
        case .plain: block.usedBytes
        case .compressedListpack, .compressedPlain: compressed.usedBytes
        }
    }

    func free(to memory: Memory) {
        switch kind {
        case .listpack: pack.free(to: memory)
        case .plain: block.free(to: memory)
        case .compressedListpack, .compressedPlain: compressed.free(to: memory)
        }
    }

    /// Moves the block if its chunk is being defragmented.
    mutating func evacuate(in memory: Memory) {
        let (kind, base) = unsafe (kind, base)
        let byteCount =
            switch kind {
            case .listpack: pack.byteCount
            case .plain: block.byteCount
            case .compressedListpack, .compressedPlain: compressed.byteCount
            }
        unsafe memory.evacuate(base, byteCount: byteCount) { word = UInt(bitPattern: $0) | kind.rawValue }
    }

    func copy(to memory: Memory) -> ListNode {
        switch kind {
        case .listpack: ListNode(pack.copy(to: memory), count: count)
        case .plain: ListNode(copying: block.bytes, memory: memory)
        case .compressedListpack, .compressedPlain:
            unsafe ListNode(kind, compressed.copy(to: memory).base, count: count)
        }
    }

    // MARK: Copies for snapshots

    /// The stored bytes, which may be compressed. `form` has the `Kind` in bits 0–2, and the uncompressed size of a
    /// compressed node in the higher bits.
    var stored: (form: Int64, bytes: Bytes) {
        switch kind {
        case .listpack: (0, pack.block)
        case .plain: (Int64(kind.rawValue), block.bytes)
        case .compressedListpack, .compressedPlain:
            (Int64(kind.rawValue) | Int64(compressed.plainByteCount) << 3, compressed.bytes)
        }
    }

    /// Creates a node from a copy of `stored`.
    init(stored bytes: Bytes, form: Int, count: Int, memory: Memory) {
        let kind = unsafe Kind(rawValue: UInt(form) & Self.kindMask).unsafelyUnwrapped
        switch kind {
        case .listpack: self.init(Listpack(reading: bytes).copy(to: memory), count: count)
        case .plain: self.init(copying: bytes, memory: memory)
        case .compressedListpack, .compressedPlain:
            let block = CompressedBlock(copying: bytes.array, plainByteCount: form >> 3, memory: memory)
            unsafe self.init(kind, block.base, count: count)
        }
    }

    /// Decodes a copy of a node's `stored` property, and lends the content to `body`.
    static func withContent(ofCopy bytes: Bytes, form: Int64, _ body: (ListNodeContent) -> Void) {
        switch unsafe Kind(rawValue: UInt(form) & kindMask).unsafelyUnwrapped {
        case .listpack: body(.listpack(Listpack(reading: bytes)))
        case .plain: body(.element(bytes))
        case .compressedListpack:
            CompressedBlock.plainBytes(of: bytes, byteCount: Int(form >> 3)).withBytes {
                body(.listpack(Listpack(reading: $0)))
            }
        case .compressedPlain:
            CompressedBlock.plainBytes(of: bytes, byteCount: Int(form >> 3)).withBytes { body(.element($0)) }
        }
    }

    // MARK: Reading

    /// Lends the content to `body`. Compressed content is first decompressed into a copy.
    @inline(__always)
    func withContent<Result>(_ body: (ListNodeContent) -> Result) -> Result {
        switch kind {
        case .listpack: body(.listpack(pack))
        case .plain: body(.element(block.bytes))
        case .compressedListpack, .compressedPlain: withCompressedContent(body)
        }
    }

    private func withCompressedContent<Result>(_ body: (ListNodeContent) -> Result) -> Result {
        compressed.plainBytes.withBytes { bytes in
            if kind == .compressedPlain { return body(.element(bytes)) }
            return body(.listpack(Listpack(reading: bytes)))
        }
    }

    /// Stops the process if an invariant is violated.
    func checkInvariants() {
        precondition(count > 0, "a node has no elements")
        withContent { content in
            switch content {
            case .listpack(let pack):
                let isIntact = isCompressed ? pack.isIntact && pack.form == .bare : pack.isIntactInList
                precondition(isIntact && pack.count == count, "the listpack of a node is not valid in a list")
            case .element: precondition(count == 1, "a node with a huge element has other elements")
            }
        }
    }

    // MARK: Compression

    var isCompressed: Bool { kind == .compressedListpack || kind == .compressedPlain }

    /// A node is compressed only if it has at least `leastByteCount` bytes and shrinks by at least `leastSaving` bytes.
    private static let leastByteCount = 48
    private static let leastSaving = 8

    /// Returns the node in compressed form, and frees the old block. Nil if the node is already compressed or too
    /// small, or if compression saves too little.
    func compressed(memory: Memory) -> ListNode? {
        guard !isCompressed else { return nil }
        let isListpack = kind == .listpack
        let compress = { Self.compressedBlock($0, memory: memory) }
        guard let block = isListpack ? pack.withBytes(in: .bare, compress) : compress(block.bytes) else { return nil }
        free(to: memory)
        return unsafe ListNode(isListpack ? .compressedListpack : .compressedPlain, block.base, count: count)
    }

    private static func compressedBlock(_ bytes: Bytes, memory: Memory) -> CompressedBlock? {
        guard bytes.count >= leastByteCount, let compressed = compressLZF(bytes, limit: bytes.count - leastSaving)
        else {
            return nil
        }
        return CompressedBlock(copying: compressed, plainByteCount: bytes.count, memory: memory)
    }

    /// Returns the node in uncompressed form. If it was compressed, the old block is freed.
    func expanded(memory: Memory) -> ListNode {
        guard isCompressed else { return self }
        let expanded = withContent { content in
            switch content {
            case .listpack(let pack): ListNode(Listpack(ofList: pack, memory: memory), count: count)
            case .element(let bytes): ListNode(copying: bytes, memory: memory)
            }
        }
        free(to: memory)
        return expanded
    }
}

/// A compressed block: its size, its uncompressed size, then the bytes.
///
/// Memory: owned by the node that points to it. Invariant: it was created by `compressLZF`, so it can be decompressed.
@safe
private struct CompressedBlock {
    let base: UnsafeMutableRawPointer

    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    init(copying compressed: [UInt8], plainByteCount: Int, memory: Memory) {
        unsafe base = memory.allocate(16 + compressed.count)
        unsafe base.storeBytes(of: compressed.count, as: Int.self)
        unsafe base.storeBytes(of: plainByteCount, toByteOffset: 8, as: Int.self)
        compressed.withBytes { unsafe (base + 16).copyMemory(from: $0.base, byteCount: $0.count) }
    }

    private var count: Int { unsafe base.load(as: Int.self) }
    var plainByteCount: Int { unsafe base.load(fromByteOffset: 8, as: Int.self) }
    var bytes: Bytes { unsafe Bytes(base: base + 16, count: count) }

    /// The requested size of the block.
    var byteCount: Int { 16 + count }
    var usedBytes: Int { SizeClass.byteCount(byteCount) }

    func free(to memory: Memory) { unsafe memory.free(base, byteCount: byteCount) }

    func copy(to memory: Memory) -> CompressedBlock {
        CompressedBlock(copying: bytes.array, plainByteCount: plainByteCount, memory: memory)
    }

    var plainBytes: [UInt8] { Self.plainBytes(of: bytes, byteCount: plainByteCount) }

    static func plainBytes(of bytes: Bytes, byteCount: Int) -> [UInt8] {
        do throws(LZFError) { return try decompressLZF(bytes, byteCount: byteCount) } catch {
            preconditionFailure("a compressed node of a list cannot be read: \(error)")
        }
    }
}
