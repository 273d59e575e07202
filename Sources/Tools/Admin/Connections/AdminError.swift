// The failure of an administrative task.

package import ApusProtocol

/// One sentence for the operator: what has failed, where, and what to do if that is known.
package struct AdminError: Error, CustomStringConvertible {
    package enum Cause: Sendable {
        /// The node does not answer, or the connection has ended.
        case connection
        /// The node refuses the user, or a command for that user.
        case access
        case other
    }

    package let description: String
    package let cause: Cause
    /// The kind of the error with which a node has answered.
    let refusal: ErrorKind?

    package init(_ description: String, cause: Cause = .other, refusal: ErrorKind? = nil) {
        self.description = description
        self.cause = cause
        self.refusal = refusal
    }
}
