// The cursor of SCAN. Its lowest bits are the number of the partition in which the scan continues, so a call usually
// locks only one partition.

public import ApusProtocol

/// The cursor as clients see it. A scan visits the partitions in order. The bits above the partition number are a
/// position within that partition.
public struct ScanCursor: Equatable, Sendable {
    let number: UInt64

    init(number: UInt64) { self.number = number }

    /// Parses a number like C's `strtoul`, as Redis does: white space and a sign may precede the digits, a minus negates
    /// the number, a zero byte ends the text, and an empty text is 0.
    ///
    /// The result chooses the partition that is locked, and the shard. So a command must get its cursor from here, too.
    public init?(_ argument: Bytes) {
        let text = argument[0..<(argument.firstIndex(of: 0) ?? argument.count)].withoutLeadingSpace
        guard !text.isEmpty else {
            self.init(number: 0)
            return
        }
        let isNegative = text[0] == UInt8(ascii: "-")
        var index = isNegative || text[0] == UInt8(ascii: "+") ? 1 : 0
        guard index < text.count else { return nil }
        var number: UInt64 = 0
        while index < text.count {
            let digit = text[index] &- UInt8(ascii: "0")
            let (tenfold, isTooLarge) = number.multipliedReportingOverflow(by: 10)
            let (sum, isStillTooLarge) = tenfold.addingReportingOverflow(UInt64(digit))
            guard digit <= 9, !isTooLarge, !isStillTooLarge else { return nil }
            number = sum
            index += 1
        }
        self.init(number: isNegative ? 0 &- number : number)
    }

    /// The partition in which the scan continues. `partitionCount` must be a power of two.
    public func partition(of partitionCount: Int) -> Int { Int(number & UInt64(partitionCount - 1)) }

    /// Returns the cursor after this one.
    ///
    /// - Parameter position: the position at which the scan of the partition continues; 0 if the partition is complete
    ///   and the next one begins.
    func next(_ position: UInt64, of partitionCount: Int) -> ScanCursor {
        guard position == 0 else { return ScanCursor(number: position) }
        let following = partition(of: partitionCount) + 1
        return ScanCursor(number: following < partitionCount ? UInt64(following) : 0)
    }
}

extension Call {
    /// Returns the argument at `index` as a cursor. An empty text and negative 64-bit integers are accepted only with
    /// `compatible-version 7.0`, and leading white space only without it.
    func scanCursor(_ index: Int) throws(CommandError) -> ScanCursor {
        let argument = arguments[index]
        let text = argument.withoutLeadingSpace
        let isAccepted = followsRedis70 ? text.count == argument.count : !text.isEmpty && (parseInteger(text) ?? 0) >= 0
        guard isAccepted, let cursor = ScanCursor(argument) else { throw .text("ERR invalid cursor") }
        return cursor
    }
}

extension Bytes {
    fileprivate var withoutLeadingSpace: Bytes {
        var start = 0
        while start < count, self[start] == UInt8(ascii: " ") || (0x09...0x0d).contains(self[start]) { start += 1 }
        return self[start..<count]
    }
}
