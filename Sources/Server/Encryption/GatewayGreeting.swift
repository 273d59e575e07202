// Opens a gateway link as a node opens a link of the bus: with the proofs of `cluster-secret`, if there is one.

internal import ApusGateway

final class GatewayGreeting: LinkGreeting {
    private let hello: [UInt8]
    /// Nil if only TLS protects the bus.
    private let session: SecretSession?
    private let secrets: ClusterSecrets
    private let presentSecrets: () -> ClusterSecrets

    init(_ hello: LinkHello, secrets: @escaping () -> ClusterSecrets) {
        self.hello = hello.encoded
        self.secrets = secrets()
        presentSecrets = secrets
        session = self.secrets.offered.isEmpty ? nil : SecretSession(.opener, secrets: self.secrets.offered)
    }

    var firstBytes: [UInt8] { session?.greeting ?? hello }
    var isComplete: Bool { session?.isEstablished ?? true }
    var isOutdated: Bool { presentSecrets() != secrets }

    func answer(to bytes: [UInt8]) -> [UInt8]? {
        guard let session, let answer = try? session.receive(bytes[...]).answer else { return nil }
        return session.isEstablished ? (try? session.sign(hello)).map { answer + $0 } : answer
    }
}
