// The answers of `Admission`.

internal import ApusCommands

package enum Verdict: Equatable {
    case run
    /// The command must work during a slow script, like SCRIPT KILL. It locks no partitions.
    case runUnlocked
    case postpone(Postponement)
    case refuse(CommandRefusal)
}

/// Why work must not run. Code decides by the kind, and the text is only for the client.
package struct CommandRefusal: Equatable, Sendable {
    package enum Kind: Sendable {
        /// The state of the session or of its script excludes the command.
        case wrongContext
        case noPermission
        case slowScript
        case outOfMemory
        case failingDisk
        case tooFewReplicas
        case loading
        /// This node is a replica, or may have been replaced.
        case notPrimary
        case clusterDown
        /// The text names the node that the client must ask.
        case redirection
        /// Other work has a key, and this work cannot wait for it, or no longer.
        case keysInUse
    }

    package let kind: Kind
    /// The error reply, with its code.
    package let text: String

    package init(_ kind: Kind, _ text: String) {
        self.kind = kind
        self.text = text
    }

    /// Whether a cluster ends the cause by itself, for example by a failover, so that waiting makes sense.
    package var willPass: Bool {
        switch kind {
        case .tooFewReplicas, .loading, .notPrimary, .clusterDown: true
        case .wrongContext, .noPermission, .slowScript, .outOfMemory, .failingDisk, .redirection, .keysInUse: false
        }
    }
}

extension CommandRefusal {
    package static let loading = Self(.loading, "LOADING Redis is loading the dataset in memory")
    static let wrongArityInScript = Self(.wrongContext, "ERR Wrong number of args calling Redis command from script")
    static let forbiddenInScripts = Self(.wrongContext, ScriptCallRules.forbiddenText)
    static let readOnlyScript = Self(.wrongContext, "ERR Write commands are not allowed from read-only scripts.")
    package static let outOfMemory = Self(.outOfMemory, CommandError.outOfMemory.message?.description ?? "OOM")
    static let readOnly = Self(.notPrimary, "READONLY You can't write against a read only replica.")
    static let stale = Self(
        .notPrimary,
        "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
    )
    static let forgotten = Self(.notPrimary, "CLUSTERDOWN The cluster has forgotten this node")
    static let undeclaredKeysInUse = Self(
        .keysInUse,
        "TRYAGAIN Another command is using keys that the script has not declared"
    )

    package static func tooManyClients(isClusterEnabled: Bool) -> Self {
        Self(.wrongContext, "ERR max number of clients \(isClusterEnabled ? "+ cluster connections " : "")reached")
    }

    /// The refusal for a subscriber with RESP2.
    static func notForSubscribers(_ command: Command) -> Self {
        // The refusal of EXEC is a part of another error.
        Self(
            .wrongContext,
            "\(command.runsTransaction ? "" : "ERR ")Can't execute '\(command.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / "
                + "PING / QUIT / RESET are allowed in this context"
        )
    }
}
