// The session in which the commands of an append-only file run. It has no connection.

internal import ApusEngine

/// Thread: the first worker's.
final class ReplaySession: Session {
    /// The lists of names that HIMPORT has prepared.
    var fieldsets = Fieldsets()

    override var address: String { ":0" }
    override var mayDebug: Bool { false }
}
