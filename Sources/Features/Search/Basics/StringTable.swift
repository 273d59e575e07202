// Numbered strings in one block of memory, and a hash table that finds them.

internal import ApusKernels
internal import ApusKeyspace
internal import ApusProtocol

/// It holds less than 4 GB. Thread: one at a time while it changes.
final class StringTable: @unchecked Sendable {
    /// The bytes of the next string may be appended here, followed by `endString`.
    let buffer = ByteBuffer()
    private var ends: [UInt32] = []

    var count: Int { ends.count }
    var usedBytes: Int { buffer.capacity + ends.usedBytes }

    /// The bytes are valid until the next change.
    subscript(index: Int) -> Bytes {
        @inline(__always) get { buffer.bytes[(index == 0 ? 0 : Int(ends[index &- 1]))..<Int(ends[index])] }
    }

    /// A string, and all bytes that follow it.
    func bytes(from index: Int) -> Bytes { buffer.bytes[(index == 0 ? 0 : Int(ends[index - 1]))..<buffer.count] }

    func append(_ string: Bytes) {
        buffer.append(string)
        endString()
    }

    func endString() { ends.append(UInt32(buffer.count)) }

    /// Frees the unused room.
    func fit() {
        buffer.fit()
        ends.fit()
    }

    /// In a sorted table, returns the index of the first string that is not before `string`.
    func lowerBound(of string: Bytes) -> Int { (0..<count).partitioningIndex { !self[$0].precedes(string) } }
}

/// Thread: one at a time while it changes.
final class StringIndex: @unchecked Sendable {
    let strings = StringTable()
    /// One more than the number of a string; 0 for none. At most two thirds are in use.
    private var slots: [UInt32] = []

    /// Keeps clients from choosing strings that collide.
    private static let multiplier = UInt64.random(in: 0 ... .max) | 1

    static func hash(of string: Bytes) -> UInt64 { Kernels.chosen.xxh3(of: string) &* multiplier }

    var count: Int { strings.count }
    var usedBytes: Int { strings.usedBytes + slots.usedBytes }

    subscript(index: Int) -> Bytes { @inline(__always) get { strings[index] } }

    /// Returns the number of the last equal string.
    func find(_ string: Bytes, hash: UInt64) -> Int? {
        guard !slots.isEmpty, case let number = slots[slot(of: string, hash: hash)], number != 0 else { return nil }
        return Int(number) - 1
    }

    /// Adds a string, even if an equal one exists.
    func append(_ string: Bytes, hash: UInt64) {
        reserve(count + 1)
        strings.append(string)
        slots[slot(of: string, hash: hash)] = UInt32(count)
    }

    /// Returns the number of a string, which is added if it is new.
    func intern(_ string: Bytes) -> Int {
        let hash = Self.hash(of: string)
        if let number = find(string, hash: hash) { return number }
        append(string, hash: hash)
        return count - 1
    }

    func reserve(_ wanted: Int) {
        guard 3 * wanted > 2 * slots.count else { return }
        slots = Array(repeating: 0, count: max(8, 2 * slots.count, wanted * 3 / 2 + 1))
        for index in 0..<count { slots[slot(of: self[index], hash: Self.hash(of: self[index]))] = UInt32(index + 1) }
    }

    /// The slot of an equal string, or else an empty one.
    private func slot(of string: Bytes, hash: UInt64) -> Int {
        var slot = Int(truncatingIfNeeded: hash.multipliedFullWidth(by: UInt64(slots.count)).high)
        while slots[slot] != 0, !self[Int(slots[slot]) - 1].isEqual(to: string) {
            slot = slot + 1 == slots.count ? 0 : slot + 1
        }
        return slot
    }
}

extension Array {
    /// Frees the unused room.
    mutating func fit() {
        guard capacity - count > 16 else { return }
        var fitted: [Element] = []
        fitted.reserveCapacity(count)
        fitted += self
        self = fitted
    }
}
