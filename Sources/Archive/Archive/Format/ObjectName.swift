// The name of an object. It says so much that a list of the store shows which times can be restored.
//
//     log/<time>-<timeline>-<start>-<end>-<serial>-<wall time>
//     base/<time>-<timeline>-<offset>-<index>-<count>
//     notes/<time>-<timeline>-<serial>
//     definitions/<time>-<timeline>
//     takeovers/<time>-<timeline>

internal import ApusProtocol
internal import ApusSystem

/// Names the log that one primary writes from its start or promotion on. It is random, and never 0.
package typealias TimelineID = UInt64

package struct ObjectName: Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Hashable, Sendable {
        /// Bytes of the replication stream, cut anywhere. All changes before `time` lie before their end, and so do the
        /// notes up to `serial`. At `time`, the wall clock of the primary has shown `wallTime`.
        case log(Range<Int64>, serial: Int64, wallTime: Int64)
        /// A part of the RDB file that has the log up to `offset`.
        case base(offset: Int64, index: Int64, count: Int64)
        /// `Note`s up to this one.
        case notes(serial: Int64)
        /// `Definitions`.
        case definitions
        /// See `Takeovers`. Its content is the name of the owner.
        case takeover
    }

    /// An object of the log or of a base has at most so many bytes of content.
    package static let partByteCount = 4 << 20

    package let kind: Kind
    package let timeline: TimelineID
    /// By the `LogicalClock`.
    package let time: Int64

    package init(_ kind: Kind, of timeline: TimelineID, at time: Int64) {
        (self.kind, self.timeline, self.time) = (kind, timeline, time)
    }

    package init?(_ text: String) {
        let fields = text.split { $0 == "/" || $0 == "-" }
        let numbers = fields.dropFirst(3).compactMap { Int64($0) }.filter { $0 < 1 << 62 }
        guard fields.count >= 3, let time = Int64(fields[1]), time < LogicalClock.limit,
            let timeline = UInt64(fields[2], radix: 16)
        else { return nil }
        let kind: Kind
        switch (fields[0], numbers.count) {
        case ("log", 4) where numbers[0] <= numbers[1] && numbers[3] < LogicalClock.limit:
            kind = .log(numbers[0]..<numbers[1], serial: numbers[2], wallTime: numbers[3])
        case ("base", 3) where numbers[1] < numbers[2]:
            kind = .base(offset: numbers[0], index: numbers[1], count: numbers[2])
        case ("notes", 1): kind = .notes(serial: numbers[0])
        case ("definitions", 0): kind = .definitions
        case ("takeovers", 0): kind = .takeover
        default: return nil
        }
        self.init(kind, of: timeline, at: time)
        guard description == text else { return nil }
    }

    package var description: String {
        let (folder, numbers): (String, [Int64]) =
            switch kind {
            case .log(let range, let serial, let wallTime):
                ("log", [range.lowerBound, range.upperBound, serial, wallTime])
            case .base(let offset, let index, let count): ("base", [offset, index, count])
            case .notes(let serial): ("notes", [serial])
            case .definitions: ("definitions", [])
            case .takeover: ("takeovers", [])
            }
        return Self.prefix(in: folder, at: time) + "-\(timeline.hexText)" + numbers.map { "-\($0)" }.joined()
    }

    /// Stores list names in the order of their bytes, which is then that of the times.
    static func prefix(in folder: String, at time: Int64) -> String {
        "\(folder)/" + String(repeating: "0", count: max(0, 15 - "\(time)".count)) + "\(time)"
    }

    /// The offsets of a piece of the log; nil for other objects.
    package var range: Range<Int64>? { if case .log(let range, _, _) = kind { range } else { nil } }
    package var isOfBase: Bool { if case .base = kind { true } else { false } }
}
