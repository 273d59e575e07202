// The session in which the commands of an append-only file run. It has no connection.

package import ApusEngine

/// Thread: the first worker's.
package final class ReplaySession: Session {
    /// The lists of names that HIMPORT has prepared.
    package var fieldsets = Fieldsets()

    package override var address: String { ":0" }
    package override var mayDebug: Bool { false }
}
