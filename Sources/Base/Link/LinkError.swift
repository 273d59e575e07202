// The reasons why a conversation with another node fails.

package import ApusCluster
package import ApusSystem
internal import Glibc

package enum LinkError: Error {
    case system(SystemError)
    case tls(TLSError)
    /// The peer has been silent for too long. It may have carried out the requests.
    case timeout
    case closed
    /// The peer does not speak RESP.
    case malformed
    case unexpected(_ line: String)
    case oversizedReply
    /// Another server has the address of the node.
    case otherNode(expected: NodeID)
    /// The peer may be the node, but has not shown it.
    case unconfirmedNode(NodeID)
    /// The owner no longer wants the connection.
    case stopped
    /// The connection works, but its owner cannot go on.
    case abandoned(_ reason: String)

    init(_ error: SystemError) { self = error.code == ETIMEDOUT ? .timeout : .system(error) }
}
