// LZF, the fast compression of strings in RDB files and of list nodes.
//
// A block is a sequence of runs. A control byte below 32 means that this number of literal bytes, plus one, follows.
// Any other control byte begins a reference to earlier output. Its upper three bits are the length minus two; if they
// are 7, the next byte is added to them. Its lower five bits and one more byte are the distance minus one. A reference
// may overlap the bytes that it writes.

private let longestLiteral = 32
private let longestReference = 7 + 255 + 2
private let farthest = 1 << 13

/// An error in a compressed block.
public enum LZFError: Error, Equatable {
    /// The block ends inside the run that begins at this byte.
    case truncated(offset: Int)
    /// The reference at this byte points before the beginning of the output.
    case referenceBeforeStart(offset: Int)
    /// The block expands to more or fewer bytes than expected.
    case wrongByteCount(expected: Int)
}

/// Compresses `bytes` into at most `limit` bytes. Returns nil if the result would exceed `limit` or the input's size,
/// or if the input has fewer than four bytes.
///
/// - Complexity: O(*n*).
public func compressLZF(_ bytes: Bytes, limit: Int) -> [UInt8]? {
    var block: [UInt8]?
    withCompressedLZF(bytes, limit: limit) { block = $0?.array }
    return block
}

/// Like `compressLZF`, but lends the result to `body`. A short input needs no heap allocation.
public func withCompressedLZF(_ bytes: Bytes, limit: Int, _ body: (Bytes?) -> Void) {
    guard bytes.count >= 4, limit > 0 else { return body(nil) }
    let capacity = min(limit, bytes.count)
    unsafe withScratch(byteCount: capacity) { base in
        var output = unsafe BoundedOutput(base: base.assumingMemoryBound(to: UInt8.self), capacity: capacity)
        unsafe body(compress(bytes, into: &output) ? Bytes(base: base, count: output.count) : nil)
    }
}

/// Decompresses `block`, which must expand to exactly `byteCount` bytes.
///
/// - Parameter byteCount: the size of the allocated result. The caller must make sure that it is plausible.
public func decompressLZF(_ block: Bytes, byteCount: Int) throws(LZFError) -> [UInt8] {
    var failure: LZFError?
    let bytes = unsafe [UInt8](unsafeUninitializedCapacity: byteCount) { buffer, count in
        guard let base = buffer.baseAddress, byteCount > 0 else {
            failure = block.isEmpty ? nil : .wrongByteCount(expected: byteCount)
            return
        }
        var output = unsafe BoundedOutput(base: base, capacity: byteCount)
        do throws(LZFError) { try decompress(block, into: &output) } catch { failure = error }
        count = output.count
    }
    if let failure { throw failure }
    return bytes
}

/// Decompresses `block`, which must expand to exactly `byteCount` bytes, and lends the result to `body`. A short result
/// needs no heap allocation.
///
/// - Parameter byteCount: as in `decompressLZF`.
public func withDecompressedLZF<Result: ~Copyable>(
    _ block: Bytes,
    byteCount: Int,
    _ body: (Bytes) -> Result
) throws(LZFError) -> Result {
    try unsafe withScratch(byteCount: byteCount) { (base) throws(LZFError) -> Result in
        var output = unsafe BoundedOutput(base: base.assumingMemoryBound(to: UInt8.self), capacity: byteCount)
        try decompress(block, into: &output)
        return unsafe body(Bytes(base: base, count: byteCount))
    }
}

/// Decompresses `block`, which must expand to exactly `byteCount` bytes, in pieces of at most a megabyte.
///
/// - Parameter body: gets each piece, and the part of the block that it comes from.
public func decompressLZF(_ block: Bytes, byteCount: Int, inPieces body: (_ piece: Bytes, _ input: Bytes) -> Void)
    throws(LZFError)
{
    let limit = min(byteCount, 1 << 20)
    try unsafe withScratch(byteCount: farthest + limit) { (base) throws(LZFError) in
        // The scratch begins with the earlier output that references can reach.
        var (rest, keptCount, missingCount) = (block, 0, byteCount)
        while !rest.isEmpty || missingCount > 0 {
            let (input, count) = firstRuns(of: rest, expandingToAtMost: min(limit, missingCount))
            guard count > 0 else { throw .wrongByteCount(expected: byteCount) }
            let end = keptCount + count
            var output = unsafe BoundedOutput(
                base: base.assumingMemoryBound(to: UInt8.self),
                capacity: end,
                count: keptCount
            )
            try decompress(input, into: &output)
            unsafe body(Bytes(base: base + keptCount, count: count), input)
            keptCount = min(end, farthest)
            unsafe base.copyMemory(from: base + end - keptCount, byteCount: keptCount)
            rest = rest[input.count..<rest.count]
            missingCount -= count
        }
    }
}

/// Returns complete runs, and the number of bytes to which they expand.
private func firstRuns(of block: Bytes, expandingToAtMost limit: Int) -> (runs: Bytes, byteCount: Int) {
    var (offset, byteCount) = (0, 0)
    while offset + 1 < block.count {
        let control = Int(block[offset])
        let (size, length) =
            switch control >> 5 {
            case 0: (control + 2, control + 1)
            case 7: (3, 9 + Int(block[offset + 1]))
            case let bits: (2, bits + 2)
            }
        guard offset + size <= block.count, byteCount + length <= limit else { break }
        offset += size
        byteCount += length
    }
    return (block[0..<offset], byteCount)
}

private func compress(_ bytes: Bytes, into output: inout BoundedOutput) -> Bool {
    // A short input gets a small table, because clearing a large one would take longer than the compression.
    switch bytes.count {
    case ..<512: Compressor<256>.run(bytes, into: &output)
    case ...farthest: Compressor<2048>.run(bytes, into: &output)
    default: Compressor<8192>.run(bytes, into: &output)
    }
}

/// Finds repetitions of at least four bytes in a table of `size` places. Shorter ones would hardly save anything.
private struct Compressor<let size: Int> {
    /// The low bits of the last offset for each hash, or 0. They suffice, because a reference reaches only 8 KiB back.
    private var seen = InlineArray<size, UInt16>(repeating: 0)

    /// Whether the input may be longer than a reference reaches. Smaller tables save the check of the distance.
    private static var takesLongInput: Bool { size >= 8192 }

    @inline(never)
    static func run(_ bytes: Bytes, into result: inout BoundedOutput) -> Bool {
        precondition(takesLongInput || bytes.count <= farthest, "the input is too long for this table")
        var compressor = Self()
        // A local copy can stay in registers.
        var output = result
        defer { result = output }
        var (offset, literalStart) = (1, 0)
        while let earlier = compressor.findRepetition(in: bytes, from: &offset) {
            let length = unsafe matchLength(in: bytes, earlier, offset)
            guard output.putLiterals(of: bytes, from: literalStart, to: offset),
                output.putReference(length: length, distance: offset &- earlier)
            else { return false }
            offset &+= length
            literalStart = offset
        }
        return output.putLiterals(of: bytes, from: literalStart, to: bytes.count)
    }

    /// Advances `offset`, which is positive, to four bytes that repeat earlier ones, and returns the offset of those.
    @inline(__always)
    private mutating func findRepetition(in bytes: Bytes, from offset: inout Int) -> Int? {
        // The steps grow in bytes that do not compress, and begin again after 64.
        var step = 1
        while offset <= bytes.count &- 4 {
            let last = min(offset &+ 63 &* step, bytes.count &- 4)
            repeat {
                let four = unsafe bytes.uncheckedLoad(at: offset, as: UInt32.self)
                let place = Int((four &* 0x9E37_79B1) &>> (32 &- size.trailingZeroBitCount))
                var earlier = Int(seen[place])
                // Only a long input has offsets that are too far back. They wrap around to other bytes, which the
                // comparison rejects. The distance is at most `offset`, so these bytes are inside the input.
                if Self.takesLongInput { earlier = offset &- 1 &- (offset &- earlier &- 1) & (farthest - 1) }
                seen[place] = UInt16(truncatingIfNeeded: offset)
                if unsafe bytes.uncheckedLoad(at: earlier, as: UInt32.self) == four { return earlier }
                offset &+= step
            } while offset <= last
            step = step & 63 &+ 1
        }
        return nil
    }
}

/// Returns how many bytes at `offset` equal those at the smaller offset `earlier`. The first four must be equal.
@unsafe @inline(__always)
private func matchLength(in bytes: Bytes, _ earlier: Int, _ offset: Int) -> Int {
    let most = min(longestReference, bytes.count &- offset)
    var length = 4
    while length &+ 8 <= most {
        let difference =
            unsafe bytes.uncheckedLoad(at: earlier &+ length, as: UInt64.self)
            ^ bytes.uncheckedLoad(at: offset &+ length, as: UInt64.self)
        if difference != 0 { return length &+ difference.littleEndian.trailingZeroBitCount >> 3 }
        length &+= 8
    }
    while length < most, bytes[earlier &+ length] == bytes[offset &+ length] { length &+= 1 }
    return length
}

private func decompress(_ block: Bytes, into result: inout BoundedOutput) throws(LZFError) {
    var output = result
    defer { result = output }
    var offset = output.putInnerRuns(of: block)
    while offset < block.count {
        let start = offset
        let control = Int(block[offset])
        offset &+= 1
        if control < longestLiteral {
            guard block.count &- offset > control else { throw .truncated(offset: start) }
            guard output.put(control &+ 1, of: block, from: offset) else {
                throw .wrongByteCount(expected: output.capacity)
            }
            offset &+= control &+ 1
            continue
        }
        var length = control >> 5 + 2
        if control >> 5 == 7 {
            guard offset < block.count else { throw .truncated(offset: start) }
            length += Int(block[offset])
            offset &+= 1
        }
        guard offset < block.count else { throw .truncated(offset: start) }
        let distance = (control & 0x1F) << 8 + Int(block[offset]) + 1
        offset &+= 1
        guard distance <= output.count else { throw .referenceBeforeStart(offset: start) }
        guard output.putCopy(distance: distance, length: length) else {
            throw .wrongByteCount(expected: output.capacity)
        }
    }
    guard output.count == output.capacity else { throw .wrongByteCount(expected: output.capacity) }
}

/// The output with a fixed capacity.
///
/// Memory: borrowed from the caller. Invariant: `0 ≤ count ≤ capacity`; bytes before `count` are initialized.
@safe
private struct BoundedOutput {
    private let base: UnsafeMutablePointer<UInt8>
    let capacity: Int
    private(set) var count: Int

    init(base: UnsafeMutablePointer<UInt8>, capacity: Int, count: Int = 0) {
        unsafe self.base = base
        self.capacity = capacity
        self.count = count
    }

    /// Appends a byte. Like all `put` functions, returns false if the capacity is too small.
    mutating func put(_ byte: UInt8) -> Bool {
        guard count < capacity else { return false }
        unsafe base[count] = byte
        count += 1
        return true
    }

    /// Appends at most 32 bytes. A copy of a fixed size is faster, and later runs overwrite its surplus.
    @inline(__always)
    mutating func put(_ length: Int, of bytes: Bytes, from start: Int) -> Bool {
        assert(start >= 0)
        let target = unsafe UnsafeMutableRawPointer(base + count)
        if capacity &- count >= longestLiteral, bytes.count &- start >= longestLiteral {
            unsafe target.copyMemory(from: bytes.base + start, byteCount: longestLiteral)
        } else {
            guard length <= capacity &- count else { return false }
            unsafe bytes[start..<start + length].copy(to: target)
        }
        count &+= length
        return true
    }

    /// Repeats `length` bytes that begin `distance` ≤ `count` bytes before the end. They may overlap the new bytes.
    @inline(__always)
    mutating func putCopy(distance: Int, length: Int) -> Bool {
        precondition(distance > 0 && distance <= count, "the copy begins before the output")
        guard length <= capacity &- count else { return false }
        let source = unsafe UnsafeRawPointer(base + count - distance)
        if distance >= 8, length &+ 16 <= capacity &- count {
            // Most references are short. Later runs overwrite the bytes that the last step writes beyond the end.
            let target = unsafe UnsafeMutableRawPointer(base + count)
            var offset = 0
            repeat {
                unsafe (target + offset).copyMemory(from: source + offset, byteCount: 8)
                unsafe (target + offset + 8).copyMemory(from: source + offset + 8, byteCount: 8)
                offset &+= 16
            } while offset < length
            count &+= length
            return true
        }
        var copied = 0
        while copied < length {
            // All bytes since `source` repeat with the period `distance`, so each step can copy twice as many.
            let step = min(distance + copied, length - copied)
            unsafe UnsafeMutableRawPointer(base + count).copyMemory(from: source, byteCount: step)
            copied += step
            count += step
        }
        return true
    }

    /// Expands the first runs of `block`, as long as any run fits into the rest of both `block` and the output. Without
    /// the checks of lengths, a run takes half the instructions.
    ///
    /// - Returns: the offset of the next run. It may be a faulty one.
    @inline(__always)
    mutating func putInnerRuns(of block: Bytes) -> Int {
        let (lastOffset, lastCount) = (block.count &- longestLiteral &- 1, capacity &- longestReference)
        func byte(_ offset: Int) -> Int { Int(unsafe block.uncheckedLoad(at: offset, as: UInt8.self)) }
        var offset = 0
        while offset <= lastOffset, count <= lastCount {
            let (control, target) = unsafe (byte(offset), UnsafeMutableRawPointer(base + count))
            if control < longestLiteral {
                unsafe target.copyMemory(from: block.base + offset + 1, byteCount: longestLiteral)
                offset &+= control &+ 2
                count &+= control &+ 1
                continue
            }
            var (length, last) = (control >> 5 &+ 2, offset &+ 1)
            if control >= 7 << 5 {
                length &+= byte(last)
                last &+= 1
            }
            let distance = (control & 0x1F) << 8 &+ byte(last) &+ 1
            guard distance <= count else { break }
            if length <= distance, length <= 16 {
                unsafe target.copyMemory(from: target - distance, byteCount: 16)
                count &+= length
            } else if !putCopy(distance: distance, length: length) {
                break
            }
            offset = last &+ 1
        }
        return offset
    }

    @inline(__always)
    mutating func putLiterals(of bytes: Bytes, from first: Int, to end: Int) -> Bool {
        guard first < end else { return true }
        // Most runs are short, and far from both ends.
        if case let length = end &- first, length <= 16, count &+ 17 <= capacity, first &+ 16 <= bytes.count {
            unsafe base[count] = UInt8(truncatingIfNeeded: length &- 1)
            unsafe UnsafeMutableRawPointer(base + count + 1).copyMemory(from: bytes.base + first, byteCount: 16)
            count &+= length &+ 1
            return true
        }
        var start = first
        while start < end {
            let length = min(longestLiteral, end &- start)
            guard put(UInt8(truncatingIfNeeded: length &- 1)), put(length, of: bytes, from: start) else { return false }
            start &+= length
        }
        return true
    }

    @inline(__always)
    mutating func putReference(length: Int, distance: Int) -> Bool {
        let (short, back) = (length &- 2, distance &- 1)
        guard capacity &- count >= (short < 7 ? 2 : 3) else { return false }
        if short < 7 {
            unsafe base[count] = UInt8(truncatingIfNeeded: short << 5 | back >> 8)
        } else {
            unsafe base[count] = UInt8(truncatingIfNeeded: 7 << 5 | back >> 8)
            count &+= 1
            unsafe base[count] = UInt8(truncatingIfNeeded: short &- 7)
        }
        unsafe base[count &+ 1] = UInt8(truncatingIfNeeded: back)
        count &+= 2
        return true
    }
}
