// The ways in which a user names a moment of an archive.

internal import ApusSystem

package enum ArchiveTime: Sendable, CustomStringConvertible {
    case latest
    case wall(WallTime)
    /// A time of the logical clock. It is unique also where a wall clock was wrong.
    case logical(Int64)

    private static let prefix = "log:"

    /// - Parameter now: in Unix milliseconds.
    package init?(_ text: String, now: Int64) {
        if text.lowercased() == "latest" {
            self = .latest
        } else if text.hasPrefix(Self.prefix) {
            guard let time = Int64(text.dropFirst(Self.prefix.count)), (0..<LogicalClock.limit).contains(time) else {
                return nil
            }
            self = .logical(time)
        } else {
            guard let time = WallTime(text, now: now) else { return nil }
            self = .wall(time)
        }
    }

    /// In Unix milliseconds.
    package var wallTime: Int64? { if case .wall(let time) = self { time.milliseconds } else { nil } }
    package var logicalTime: Int64? { if case .logical(let time) = self { time } else { nil } }

    package var description: String {
        switch self {
        case .latest: "latest"
        case .wall(let time): "\(time)"
        case .logical(let time): "\(Self.prefix)\(time)"
        }
    }
}
