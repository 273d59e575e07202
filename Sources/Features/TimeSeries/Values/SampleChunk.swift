// Consecutive samples of a series, in the encodings of Redis. Source: Gorilla (Pelkonen et al. 2015).
//
// An uncompressed chunk has two words for each sample. A compressed one has bits, the lowest first, for all samples but
// the first:
//
//     time    up to six ones, and a zero unless there are six. Their number gives the width of a signed number, by which
//             the step from the last time changes
//     value   0: as the last one.  1 0: the bits of the window, in which it differs.  1 1: a new window, as 5 bits for its
//             distance from the top and 6 for its length − 1, and then its bits

internal import ApusKeyspace

struct Sample: Equatable {
    var time: Int
    var value: Double
}

/// It is never empty. Its times ascend.
struct SampleChunk {
    /// The bits in which a value differs from the last one.
    struct Window {
        var (leading, trailing): (UInt8, UInt8) = (32, 32)

        var length: Int { 64 - Int(leading) - Int(trailing) }
    }

    /// By the number of ones, a byte each.
    private static var stepWidths: Int { 0x40_20_0F_0B_08_05_00 }
    private static var longestSampleBitCount: Int { 147 }

    let first: Sample
    private(set) var last: Sample
    private(set) var count = 1
    private(set) var words: [UInt64] = []
    private(set) var bitCount = 0
    private(set) var step = 0
    private(set) var window = Window()
    /// The state before the last sample. A counter replaces that sample very often.
    private var former: (last: Sample, bitCount: Int, step: Int, window: Window)
    let isCompressed: Bool

    init(_ sample: Sample, isCompressed: Bool) {
        first = sample
        last = sample
        self.isCompressed = isCompressed
        former = (sample, 0, 0, Window())
        if !isCompressed { appendPlain(sample) }
    }

    /// The words of a large chunk leave room for the header of their array, so that the block has the wanted size.
    func isFull(at byteCount: Int) -> Bool {
        bitCount + (isCompressed ? Self.longestSampleBitCount : 128) > 8
            * (byteCount < 1024 ? byteCount : byteCount - 32)
    }

    /// Frees the unused room.
    mutating func fit() { if words.usedBytes > allocatedBytes(for: 32 + 8 * words.count) { words = words.map { $0 } } }

    // MARK: Writing

    /// The sample must be later than the last one.
    mutating func append(_ sample: Sample) {
        former = (last, bitCount, step, window)
        if isCompressed {
            append(step: sample.time - last.time)
            append(difference: sample.value.bitPattern ^ last.value.bitPattern)
        } else {
            appendPlain(sample)
        }
        last = sample
        count += 1
    }

    mutating func append(contentsOf later: SampleChunk) {
        words.reserveCapacity(words.count + later.words.count + 3)
        _ = later.forEach { sample in
            append(sample)
            return true
        }
    }

    /// The sample must have the time of the last one.
    mutating func replaceLast(by sample: Sample) {
        guard count > 1 else { return self = SampleChunk(sample, isCompressed: isCompressed) }
        (last, bitCount, step, window) = former
        words.removeLast(words.count - (bitCount + 63) / 64)
        if bitCount & 63 != 0 { words[words.count - 1] &= 1 << UInt64(bitCount & 63) - 1 }
        count -= 1
        append(sample)
    }

    private mutating func appendPlain(_ sample: Sample) {
        append(bits: UInt64(sample.time), count: 64)
        append(bits: sample.value.bitPattern, count: 64)
    }

    private static func stepWidth(afterOnes count: Int) -> Int { stepWidths >> (8 * count) & 0xFF }

    private mutating func append(step new: Int) {
        let change = new - exchange(&step, with: new)
        let needed = change == 0 ? 0 : 65 - (change ^ change >> 63).leadingZeroBitCount
        var ones = 0
        while Self.stepWidth(afterOnes: ones) < needed { ones += 1 }
        append(bits: 1 << UInt64(ones) - 1, count: min(6, ones + 1))
        if ones > 0 { append(bits: UInt64(truncatingIfNeeded: change), count: Self.stepWidth(afterOnes: ones)) }
    }

    private mutating func append(difference: UInt64) {
        guard difference != 0 else { return append(bits: 0, count: 1) }
        let own = Window(
            leading: UInt8(min(31, difference.leadingZeroBitCount)),
            trailing: UInt8(difference.trailingZeroBitCount)
        )
        if own.leading >= window.leading, own.trailing >= window.trailing, window.length < own.length + 11 {
            append(bits: 0b01, count: 2)
        } else {
            window = own
            append(bits: 0b11 | UInt64(own.leading) << 2 | UInt64(own.length - 1) << 7, count: 13)
        }
        append(bits: difference >> window.trailing, count: window.length)
    }

    /// - Parameter count: from 1 to 64.
    @inline(__always)
    private mutating func append(bits given: UInt64, count: Int) {
        let (bits, used) = (given & .max &>> UInt64(64 - count), bitCount & 63)
        if used == 0 { words.append(bits) } else { words[words.count - 1] |= bits &<< UInt64(used) }
        if used + count > 64 { words.append(bits &>> UInt64(64 - used)) }
        bitCount += count
    }

    // MARK: Reading

    /// Visits the samples until `body` returns false. Returns whether it has visited all.
    @inline(__always)
    func forEach(_ body: (Sample) -> Bool) -> Bool {
        Self.decode(count, from: words, first: isCompressed ? first : nil, body)
    }

    var samples: [Sample] {
        var samples: [Sample] = []
        samples.reserveCapacity(count)
        _ = forEach { sample in
            samples.append(sample)
            return true
        }
        return samples
    }

    /// Any words give some samples, so they may come from a file.
    ///
    /// - Parameter first: nil if the words are not compressed.
    @inline(__always)
    static func decode(_ count: Int, from words: [UInt64], first: Sample?, _ body: (Sample) -> Bool) -> Bool {
        var position = 0
        @inline(__always)
        func peek() -> UInt64 {
            let (index, shift) = (position >> 6, UInt64(truncatingIfNeeded: position & 63))
            let (low, high) = (index < words.count ? words[index] : 0, index &+ 1 < words.count ? words[index &+ 1] : 0)
            return low &>> shift | (high &<< 1) &<< (63 &- shift)
        }
        @inline(__always)
        func read(_ count: Int) -> UInt64 {
            defer { position &+= count }
            return count <= 0 ? 0 : peek() & .max &>> UInt64(truncatingIfNeeded: 64 &- count)
        }
        var (time, bits, step, window) = (first?.time ?? 0, first?.value.bitPattern ?? 0, 0, Window())
        for index in 0..<count {
            if first == nil {
                time = Int(truncatingIfNeeded: read(64))
                bits = read(64)
            } else if index > 0 {
                let ones = min(6, (~peek()).trailingZeroBitCount)
                position &+= min(6, ones &+ 1)
                if ones > 0, case let width = stepWidth(afterOnes: ones) {
                    step &+= (Int(truncatingIfNeeded: read(width)) &<< (64 &- width)) &>> (64 &- width)
                }
                time &+= step
                let head = peek()
                position &+= head & 1 == 0 ? 1 : head & 2 == 0 ? 2 : 13
                if head & 3 == 3 {
                    let (leading, length) = (UInt8(head >> 2 & 31), UInt8(head >> 7 & 63) + 1)
                    window = Window(leading: leading, trailing: 64 - min(64, leading + length))
                }
                if head & 1 == 1 { bits ^= read(window.length) &<< UInt64(window.trailing) }
            }
            guard body(Sample(time: time, value: Double(bitPattern: bits))) else { return false }
        }
        return true
    }
}
