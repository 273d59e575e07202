// The keys that one MIGRATE sends to another server, and the result.

package import ApusSystem

/// The target and the credentials of a transfer. Transfers share a connection only if all of this is equal.
package struct TransferTarget: Hashable, Sendable {
    package let host: String
    /// The port as the client sent it. It may be invalid.
    package let port: String
    /// The arguments of AUTH; empty if it is not sent.
    package let credentials: [[UInt8]]

    package init(host: String, port: String, credentials: [[UInt8]]) {
        self.host = host
        self.port = port
        self.credentials = credentials
    }
}

/// A key in transit, with its value in the format of RESTORE.
package struct KeyCopy: Sendable {
    package let key: [UInt8]
    /// Unix milliseconds.
    package let expiry: Int64?
    package let payload: [UInt8]
    package let isBlessed: Bool

    package init(key: [UInt8], expiry: Int64?, payload: [UInt8], isBlessed: Bool = false) {
        self.key = key
        self.expiry = expiry
        self.payload = payload
        self.isBlessed = isBlessed
    }
}

/// The keys that one MIGRATE sends to one target.
///
/// Thread: the migration thread writes `result` until it returns the transfer. Everything else is constant.
package final class Transfer: @unchecked Sendable {
    package enum Failure: Equatable, Sendable {
        /// Setting up the connection has failed or timed out. A refused connection counts as `writing`.
        case connecting
        case writing
        case reading
        /// The target's error, without the minus sign.
        case refused([UInt8])
    }

    package struct Result: Equatable, Sendable {
        /// The indices of the keys that the target has confirmed.
        package var arrived: [Int] = []
        /// The first failure; nil if there was none.
        package var failure: Failure?
    }

    let target: TransferTarget
    /// The database at the target.
    let database: Int64
    /// The time that the target may take to answer.
    let timeoutMilliseconds: Int64
    let replaces: Bool
    /// Whether RESTORE-ASKING is sent instead of RESTORE: in cluster mode, where the target may be importing the slot.
    let asks: Bool
    /// Whether the target must be asked to open the databases of its gateway.
    let usesGatewayDatabases: Bool
    package let keyCopies: [KeyCopy]
    /// Set if the target must learn the logical time before the keys, and tell its own after them.
    package var clock: LogicalClock?
    /// Whether the keys go within a standby, with their exact expiries, even if these have passed.
    package var keepsExpired = false
    package var result = Result()

    /// A lifetime grows by the time of the transfer. The readers of an archive see no moves, and would miss that.
    var sendsExactExpiries: Bool { keepsExpired || clock != nil }

    package init(
        to target: TransferTarget,
        database: Int64,
        timeoutMilliseconds: Int64,
        replaces: Bool,
        asks: Bool,
        usesGatewayDatabases: Bool = false,
        keyCopies: [KeyCopy]
    ) {
        self.target = target
        self.database = database
        self.timeoutMilliseconds = timeoutMilliseconds
        self.replaces = replaces
        self.asks = asks
        self.usesGatewayDatabases = usesGatewayDatabases
        self.keyCopies = keyCopies
    }
}
