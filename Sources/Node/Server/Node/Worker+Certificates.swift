// Logs a new client in as the user that its certificate names (`tls-auth-clients-user`).

internal import ApusConfiguration
internal import ApusEngine
internal import ApusSystem

extension Worker {
    /// If the certificate names no enabled user, the client keeps the default user. ACL LOG then shows the last of the
    /// certificate's names, as in Valkey 9.1.
    func authenticate(_ client: Client, byCertificateOf tls: TLSConnection) {
        let names: [[UInt8]] =
            switch configuration.tls.userField {
            case .off: []
            case .commonName: tls.peerCertificate?.commonName.map { [$0] } ?? []
            case .uri: tls.peerCertificate?.uris ?? []
            }
        if let user = names.compactMap(node.user(named:)).first(where: \.isEnabled) {
            client.setUser(user, isAuthenticated: true)
        } else if let name = names.last {
            executor.access.logDenial("tls-cert", of: [], userName: name, client)
        }
    }
}
