// The directives of TLS, and their values.

public struct TLSSettings: Equatable, Sendable {
    /// Whether a peer must present a certificate. With `optional`, a certificate that is presented must still be valid.
    public enum Authentication: String, Choice { case no, yes, optional }

    /// The field of a client's certificate that names its user.
    public enum UserField: String, Choice {
        case commonName = "CN"
        case uri = "URI"
        case off
    }

    /// A certificate with its private key.
    public struct Identity: Equatable, Sendable {
        public var certificateFile = ""
        public var keyFile = ""
        public var password: [UInt8] = []
    }

    public var port = 0
    public var encryptsCluster = false
    public var encryptsReplication = false
    public var clientAuthentication = Authentication.yes
    public var userField = UserField.off
    public var reloadSeconds = 0
    public var authorityFolder = ""
    public var authorityFile = ""
    public var server = Identity()
    /// The identity for outgoing connections. If it is not set, outgoing connections use `server`.
    public var client = Identity()
    public var diffieHellmanFile = ""
    public var protocols = ""
    /// The ciphers up to TLS 1.2.
    public var ciphers = ""
    /// The ciphers of TLS 1.3.
    public var cipherSuites = ""
    public var prefersServerCiphers = false
    public var cachesSessions = true
    public var sessionCacheCapacity = 20480
    public var sessionSeconds = 300

    /// Whether TLS is on for clients, the cluster or replication.
    public var isUsed: Bool { port != 0 || encryptsCluster || encryptsReplication }
}

extension Configuration {
    /// The port that the log, INFO and the title of the process show.
    public var shownPort: Int { port != 0 ? port : tls.port }

    /// The port that a replica reports to its primary.
    public var replicaPort: Int {
        if replicaAnnouncedPort != 0 { return replicaAnnouncedPort }
        return tls.encryptsReplication && tls.port != 0 ? tls.port : port
    }
}

private let int32 = 0...Int(Int32.max)

extension Directive {
    static let transportSecurity: [Directive] = [
        Directive("tls-port", \.tls.port, .integer(0...65535)),
        Directive("tls-cluster", \.tls.encryptsCluster, .boolean),
        Directive("tls-replication", \.tls.encryptsReplication, .boolean),
        Directive("tls-auth-clients", \.tls.clientAuthentication, .choice),
        Directive("tls-auth-clients-user", \.tls.userField, .choice),
        Directive("tls-auto-reload-interval", \.tls.reloadSeconds, .integer(int32)),
        Directive("tls-ca-cert-dir", \.tls.authorityFolder, .text(), .reloads),
        Directive("tls-ca-cert-file", \.tls.authorityFile, .text(), .reloads),
        Directive("tls-cert-file", \.tls.server.certificateFile, .text(), .reloads),
        Directive("tls-key-file", \.tls.server.keyFile, .text(), .reloads),
        Directive("tls-key-file-pass", \.tls.server.password, .secret, .sensitive),
        Directive("tls-client-cert-file", \.tls.client.certificateFile, .text(), .reloads),
        Directive("tls-client-key-file", \.tls.client.keyFile, .text(), .reloads),
        Directive("tls-client-key-file-pass", \.tls.client.password, .secret, .sensitive),
        Directive("tls-dh-params-file", \.tls.diffieHellmanFile, .text(), .reloads),
        Directive("tls-protocols", \.tls.protocols, .text()),
        Directive("tls-ciphers", \.tls.ciphers, .text()),
        Directive("tls-ciphersuites", \.tls.cipherSuites, .text()),
        Directive("tls-prefer-server-ciphers", \.tls.prefersServerCiphers, .boolean),
        Directive("tls-session-caching", \.tls.cachesSessions, .boolean),
        Directive("tls-session-cache-size", \.tls.sessionCacheCapacity, .integer(int32)),
        Directive("tls-session-cache-timeout", \.tls.sessionSeconds, .integer(int32)),
    ]
}
