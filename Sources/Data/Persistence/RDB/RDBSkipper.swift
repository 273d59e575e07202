// Finds the end of an item in an RDB file without decoding it, however many pieces the item arrives in.

internal import ApusProtocol

/// Skips the parts of one item.
///
/// The skipper resumes where it stopped, so the time is linear in the item's size. No memory is allocated for the
/// counts in the file, so a corrupted count cannot cause a large allocation.
struct RDBSkipper {
    private let layout: RDBLayout
    private var step = 0
    /// The number of remaining repetitions of each loop, the outermost first.
    private var repetitions: [UInt64] = []
    /// The number of bytes to skip before the next step.
    private var byteCount: UInt64 = 0
    /// The sum of the plain sizes of the item's compressed strings.
    private(set) var inflatedByteCount: UInt64 = 0

    init(_ layout: RDBLayout) { self.layout = layout }

    /// Skips as much of `bytes` as possible from `offset` on, and moves `offset` past them.
    ///
    /// - Returns: whether the end of the item was reached.
    mutating func skip(_ bytes: Bytes, from offset: inout Int, _ templates: HashTemplates = HashTemplates())
        throws(RDBError) -> Bool
    {
        while true {
            let present = Int(min(byteCount, UInt64(bytes.count - offset)))
            offset += present
            byteCount -= UInt64(present)
            guard byteCount == 0 else { return false }
            guard step < layout.steps.count else { return true }
            var decoder = RDBDecoder(bytes, version: .redis7, from: offset)
            do {
                try take(layout.steps[step], from: &decoder, templates)
            } catch .truncated {
                return false  // This step is retried when more bytes have arrived.
            }
            offset = decoder.offset
        }
    }

    /// Runs one step of the layout. If the step throws, the skipper's state is unchanged.
    private mutating func take(_ part: RDBLayout.Step, from decoder: inout RDBDecoder, _ templates: HashTemplates)
        throws(RDBError)
    {
        switch part {
        case .length: _ = try decoder.readLength()
        case .string: byteCount = try decoder.readStringByteCount(inflated: &inflatedByteCount)
        case .bytes(let count): byteCount = UInt64(count)
        case .score:
            let count = try decoder.readByte()
            byteCount = count < ScoreText.firstSpecial ? UInt64(count) : 0
        case .moduleData:
            guard try !skipModuleItem(from: &decoder) else { return }  // Repeats this step for the next value.
        case .choice(let count):
            let start = decoder.offset
            guard case let index = try decoder.readLength(), index < count else {
                throw .brokenCollection(offset: start)
            }
            step += Int(index)
        case .jump(let target): return step = target
        case .count: repetitions.append(try decoder.readLength())
        case .template:
            let start = decoder.offset
            repetitions.append(UInt64(try templates.names(of: try decoder.readLength(), at: start).count))
        case .repeatStart(let end):
            guard repetitions[repetitions.count - 1] > 0 else {
                repetitions.removeLast()
                return step = end
            }
        case .repeatEnd(let start):
            repetitions[repetitions.count - 1] -= 1
            guard repetitions[repetitions.count - 1] == 0 else {
                step = start
                return
            }
            repetitions.removeLast()
        }
        step += 1
    }

    /// Skips one value of a module's data. Returns false at the end marker.
    private mutating func skipModuleItem(from decoder: inout RDBDecoder) throws(RDBError) -> Bool {
        let start = decoder.offset
        switch try decoder.readLength() {
        case 0: return false
        case 1, 2: _ = try decoder.readLength()  // An integer.
        case 3: byteCount = 4  // A float.
        case 4: byteCount = 8  // A double.
        case 5: byteCount = try decoder.readStringByteCount(inflated: &inflatedByteCount)
        case let kind: throw .unknownModuleItem(kind, offset: start)
        }
        return true
    }
}
