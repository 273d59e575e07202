// The functions that the gateway needs from its worker.

package import ApusCluster
package import ApusEngine
package import ApusProtocol
package import ApusSystem

package protocol GatewayHost: AnyObject {
    // MARK: Links

    /// Starts to connect to the bus port of a member, and watches the descriptor with `token`.
    func openLink(to member: SlotMap.Member, token: Poller.Token) throws(SystemError) -> (
        any LinkConnection, any LinkGreeting
    )
    /// The connection is closed next.
    func unwatch(_ connection: any LinkConnection)

    // MARK: Clients of the gateway

    func profile(of session: Session) -> ClientProfile
    /// Sends the replies to forwarded commands, and lets the client go on. The host may take the bytes.
    func finishForwarding(for session: Session, with reply: ReplyBuffer)
    /// Sends the first of these replies, while the client still waits for the others.
    func send(early reply: ReplyBuffer, to session: Session)
    /// Sends the output that `Forwarder.holdsOutput` has kept back.
    func sendOutput(of session: Session)
    /// The command of a client has begun to wait for keys or replicas.
    func didBlock(_ session: Session)
    /// Closes a client whose replies exceed its limit.
    func closeForOutput(_ session: Session)
    /// Closes a client or a remote session.
    func close(_ session: Session)

    // MARK: Remote sessions

    /// Returns the session of a remote session with this profile. It is a new one unless the remote session has one.
    func admit(_ remote: RemoteSession, _ profile: ClientProfile) throws(SessionRefusal) -> Session
    func remoteIsReadable(_ session: Session)
    func remoteIsWritable(_ session: Session)
    /// Returns the worker of a client that gets invalidations from now on; nil if this node has no such client.
    func worker(ofTrackingTarget id: Int64) -> Int?
}
