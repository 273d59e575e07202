// Follows the errors with which a cluster sends a request elsewhere, or puts it off.

internal import ApusProtocol

/// `MOVED <slot> <host>:<port>` or `ASK <slot> <host>:<port>`.
package struct Redirection: Equatable, Sendable {
    /// Whether only this request goes there, after ASKING. Otherwise the slot has a new owner.
    package let isAsk: Bool
    package let slot: Int
    /// Empty for the host of the node that has answered.
    package let host: String
    package let port: Int

    /// - Parameter error: the text of an error without the minus sign.
    package init?(_ error: String) {
        let words = error.split(separator: " ")
        guard words.count == 3, words[0] == "MOVED" || words[0] == "ASK",
            let slot = Int(words[1]), (0..<slotCount).contains(slot),
            let colon = words[2].lastIndex(of: ":"), let port = UInt16(words[2][colon...].dropFirst())
        else { return nil }
        isAsk = words[0] == "ASK"
        self.slot = slot
        host = String(words[2][..<colon])
        self.port = Int(port)
    }

    /// Whether an error says that the request has not run, and may succeed later or on another node.
    package static func allowsRetry(after error: String) -> Bool {
        [.moved, .ask, .tryAgain, .clusterDown, .loading, .readOnly, .tooFewReplicas].contains(ErrorKind(error))
    }
}

/// The way of one request from node to node. The caller sends the request, so it may block or not.
package struct RedirectChain<Node> {
    /// The node that gets the request next.
    package private(set) var node: Node
    /// Whether ASKING must come directly before the request.
    package private(set) var isAsking = false
    private var spareHopCount: Int

    package init(from node: Node, hopLimit: Int) {
        self.node = node
        spareHopCount = hopLimit
    }

    /// Moves on if `error` is a redirection, and returns whether the request must be sent again.
    ///
    /// - Parameter member: returns the node that is meant. A script can return any error, so it must return nil for an
    ///   address that is not known.
    package mutating func follow(_ error: String?, to member: (Redirection) -> Node?) -> Bool {
        guard spareHopCount > 0, let redirection = error.flatMap(Redirection.init), let next = member(redirection)
        else { return false }
        node = next
        isAsking = redirection.isAsk
        spareHopCount -= 1
        return true
    }
}
