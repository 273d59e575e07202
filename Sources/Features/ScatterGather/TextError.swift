// An error that is its own reply, also one that another node has sent.

package import ApusCommands
internal import ApusProtocol

package struct TextError: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ text: String) { description = text }

    package static let slotsChanged = TextError("TRYAGAIN Slots have moved during the query")
    package static let clusterDown = TextError("CLUSTERDOWN The cluster is down")
    static let malformed = TextError("ERR A message between nodes is malformed")
    /// With these words, the gateway gives up a link for which it is useless to wait.
    private static let refusedLinkPrefix = "CLUSTERDOWN The command has not run:"

    package static func needsSecret(_ subject: StaticString) -> TextError {
        TextError("ERR \(subject) on several shards needs cluster-secret or tls-cluster, and members that are all Apus")
    }

    /// Whether another attempt may succeed.
    var mayPass: Bool {
        [.tryAgain, .loading, .clusterDown, .staleReplica].contains(ErrorKind(description))
            && !description.hasPrefix(Self.refusedLinkPrefix)
    }
}

extension Command {
    /// Returns the body of a command, which replies with any error that `body` throws.
    package static func reportingErrors(_ body: @escaping @Sendable (Call) throws -> Void) -> Body {
        { call throws(CommandError) in
            do { try body(call) } catch let error as CommandError { throw error } catch { call.reply.error("\(error)") }
        }
    }
}
