// Tracks whether the data have changes that the change log lacks. An archive cannot replay its way across them, so a
// primary begins a new timeline. Replicas and files remember the fact until they become the data of a primary.

internal import ApusLogFormat

struct UnloggedChanges {
    /// Tells the replicas and the append-only file.
    static let command = ChangeGroup.command(["PING", LogRecord.unloggedChangeName])

    /// Scripts can hide changes at each call, and each timeline costs a base.
    private static let scriptPauseMilliseconds: Int64 = 600_000

    private(set) var exist = false
    /// In steady milliseconds.
    private var nextTimeForScripts = Int64.min

    /// Returns whether this is the first one.
    @discardableResult
    mutating func note() -> Bool { !exchange(&exist, with: true) }

    /// A new timeline begins, or a snapshot has replaced the data.
    mutating func clear() { exist = false }

    /// Whether the changes that scripts have hidden get their timeline now.
    mutating func takeTurn(at now: Int64) -> Bool {
        guard exist, now >= nextTimeForScripts else { return false }
        nextTimeForScripts = now + Self.scriptPauseMilliseconds
        return true
    }
}
