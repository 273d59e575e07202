// The bytes under a gateway link: a socket in a server, and two buffers in the simulator.

package import ApusLink
package import ApusProtocol

/// The members have the meaning that `Link` gives them. Thread: the worker's.
package protocol LinkConnection: AnyObject {
    var output: ReplyBuffer { get }
    var unread: Bytes { get }
    var unsentByteCount: Int { get }
    var isConnecting: Bool { get }
    var isClosed: Bool { get }
    var failure: LinkError? { get }

    func finishConnecting()
    @discardableResult func flush() -> Int
    func read(findsEnd: Bool) -> Int
    func take(byteCount: Int)
    func close()
    /// Frees the room that large messages have left in empty buffers.
    func trimBuffers()
}

extension LinkConnection {
    package func trimBuffers() { output.trimIfEmpty() }
}

extension ReplyBuffer {
    package func trimIfEmpty() { if isEmpty { clear(keeping: 16 << 10) } }
}

extension Link: LinkConnection {}
