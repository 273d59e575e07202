// Opens a gateway link as a node opens a link of the bus: with the proofs of `cluster-secret`, if there is one.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusGateway
internal import ApusLink
internal import ApusSystem
internal import Synchronization

/// Thread: the worker's.
final class GatewayGreeting: LinkGreeting {
    private let hello: LinkHello
    private let link: Link
    /// Nil if only TLS protects the bus.
    private let session: SecretSession?
    private let secrets: ClusterSecrets
    /// TLS notices changed bytes by itself.
    private let wantsSignatures: Bool
    private unowned let worker: Worker

    init(from own: NodeID, to member: SlotMap.Member, on link: Link, _ worker: Worker) {
        self.link = link
        self.worker = worker
        secrets = worker.node.busSecrets.withLock { $0 }
        session = secrets.offered.isEmpty ? nil : SecretSession(.opener, secrets: secrets.offered)
        wantsSignatures = session != nil && !link.transport.isEncrypted
        hello = LinkHello(entry: own, owner: member.id, isSigned: wantsSignatures && member.supports(.signedLinks))
    }

    var firstBytes: [UInt8] { session?.greeting ?? hello.encoded }
    var isComplete: Bool { session?.isEstablished ?? true }
    var isOwnerTrusted: Bool { link.transport.mayBeMember(named: worker.configuration.tls.memberNames) }

    var isOutdated: Bool {
        guard worker.node.busSecrets.withLock({ $0 }) == secrets, isOwnerTrusted else { return true }
        guard wantsSignatures, !hello.isSigned else { return false }
        return worker.executor.slotMap?.members.contains { $0.id == hello.owner && $0.supports(.signedLinks) } == true
    }

    func answer(to bytes: [UInt8]) -> [UInt8]? {
        guard let session, let answer = try? session.receive(bytes[...]).answer else { return nil }
        return session.isEstablished ? (try? session.sign(hello.encoded)).map { answer + $0 } : answer
    }

    func connectionForFrames() -> (any LinkConnection)? {
        hello.isSigned ? session.map { SignedConnection(link, $0, worker.node.log) } : nil
    }
}
