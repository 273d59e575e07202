// Copies a long string in pieces.
//
// During the copy, the capacity word of the `StringBlock` holds a pointer to the copy. A piece is copied early if
// SETRANGE or a similar command is about to overwrite it. APPEND overwrites no piece.

internal import ApusProtocol

final class StringCopy: GradualCopy, @unchecked Sendable {
    private let block: StringBlock
    /// The capacity of the block, saved here while the block's capacity word points to this copy.
    let capacity: Int
    /// All pieces before this one are copied.
    private var next = 0
    private var isCopied: [Bool]

    private static let pieceByteCount = 32 << 10

    init(
        of block: StringBlock,
        _ value: CopiedValue,
        _ payload: Payload,
        _ output: any SnapshotOutput,
        in keyspace: Keyspace
    ) {
        (self.block, capacity) = (block, block.capacity)
        isCopied = Array(repeating: false, count: (value.count + Self.pieceByteCount - 1) / Self.pieceByteCount)
        super.init(value, payload, output, in: keyspace)
    }

    override func copyParts(budget: inout Int) -> Bool {
        while next < isCopied.count {
            guard budget > 0 else { return false }
            if !isCopied[next] {
                copyPiece(next)
                budget -= Self.pieceByteCount / 512
            }
            next += 1
            budget -= 1
        }
        return true
    }

    /// Copies the pieces that contain the bytes in `range`, which are about to change.
    fileprivate func preserve(_ range: Range<Int>) {
        let range = range.clamped(to: 0..<value.count)
        guard !range.isEmpty else { return }
        for index in range.lowerBound / Self.pieceByteCount...(range.upperBound - 1) / Self.pieceByteCount
        where index >= next && !isCopied[index] {
            isCopied[index] = true
            copyPiece(index)
        }
    }

    private func copyPiece(_ index: Int) {
        let start = index * Self.pieceByteCount
        let piece = block.bytes[start..<min(value.count, start + Self.pieceByteCount)]
        add(0, piece, piece[0..<0], at: index)
    }
}

extension StringBlock {
    /// Must be called before the bytes in `range` change.
    func preserve(_ range: Range<Int>) { stringCopy?.preserve(range) }

    /// The copy that a snapshot is making. The block retains the copy.
    var stringCopy: StringCopy? {
        get {
            guard let copy = unsafe unmanagedCopy else { return nil }
            return unsafe copy.takeUnretainedValue()
        }
        nonmutating set {
            let former = unsafe unmanagedCopy
            if let newValue {
                let address = unsafe UInt(bitPattern: Unmanaged.passRetained(newValue).toOpaque())
                unsafe base.storeBytes(of: address | Self.copyMark, toByteOffset: 8, as: UInt.self)
            } else {
                let capacity = capacity
                unsafe base.storeBytes(of: capacity, toByteOffset: 8, as: Int.self)
            }
            unsafe former?.release()
        }
    }

    /// Set in the block's second word if the word points to a copy. No capacity or address has this bit set.
    private static let copyMark: UInt = 1 << 63

    private var unmanagedCopy: Unmanaged<StringCopy>? {
        let word = unsafe base.load(fromByteOffset: 8, as: UInt.self)
        guard word & Self.copyMark != 0,
            let address = unsafe UnsafeRawPointer(bitPattern: word & ~Self.copyMark)
        else { return nil }
        return unsafe .fromOpaque(address)
    }
}
