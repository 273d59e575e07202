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
    public var gatewayPort = 0
    public var encryptsCluster = false
    public var encryptsReplication = false
    public var httpEncryption = HTTPSettings.Encryption.auto
    public var clientAuthentication = Authentication.yes
    public var userField = UserField.off
    /// Empty if each certificate of the authority is valid on the bus.
    public var memberNames: [String] = []
    public var reloadSeconds = 0
    public var authorityFolder = ""
    public var authorityFile = ""
    public var server = Identity()
    /// A second identity for incoming connections.
    public var alternative = Identity()
    /// The identity for outgoing connections. If it is not set, outgoing connections use `server`.
    public var client = Identity()
    public var diffieHellmanFile = ""
    public var protocols = ""
    /// The ciphers up to TLS 1.2.
    public var ciphers = ""
    /// The ciphers of TLS 1.3.
    public var cipherSuites = ""
    public var groups = ""
    public var prefersServerCiphers = false
    public var cachesSessions = true
    public var sessionCacheCapacity = 20480
    public var sessionSeconds = 300

    package init() {}

    public var servesClients: Bool { port != 0 || gatewayPort != 0 }

    /// Whether TLS is on for clients, the cluster, replication or the HTTP port.
    public var isUsed: Bool { servesClients || encryptsCluster || encryptsReplication || encryptsHTTP }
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
        Directive("tls-port", \.tls.port, .integer(0...65535))
            .meaning("The port for clients that use TLS; 0 turns it off."),
        Directive("tls-cluster", \.tls.encryptsCluster, .boolean)
            .meaning("Uses TLS between the nodes of a cluster."),
        Directive("tls-cluster-names", \.tls.memberNames, .list(tooLong: "Too many names specified."))
            .meaning("The names in the certificates of members. Other certificates are refused on the bus."),
        Directive("tls-replication", \.tls.encryptsReplication, .boolean)
            .meaning("Uses TLS for the connection to the primary."),
        Directive("tls-auth-clients", \.tls.clientAuthentication, .choice)
            .meaning("Whether clients must show a certificate."),
        Directive("tls-auth-clients-user", \.tls.userField, .choice)
            .meaning("The field of a client's certificate that logs it in as the user of that name."),
        Directive("tls-auto-reload-interval", \.tls.reloadSeconds, .time(in: .seconds))
            .meaning("The seconds between checks for new certificate files; 0 means never."),
        Directive("tls-ca-cert-dir", \.tls.authorityFolder, .text(), .reloads)
            .meaning("A folder with the certificates of trusted CAs."),
        Directive("tls-ca-cert-file", \.tls.authorityFile, .text(), .reloads)
            .meaning("A file with the certificates of trusted CAs."),
        Directive("tls-cert-file", \.tls.server.certificateFile, .text(), .reloads)
            .meaning("The certificate of this server."),
        Directive("tls-key-file", \.tls.server.keyFile, .text(), .reloads)
            .meaning("The private key of `tls-cert-file`."),
        Directive("tls-key-file-pass", \.tls.server.password, .secret, .sensitive)
            .meaning("The password of `tls-key-file`."),
        Directive("tls-alt-cert-file", \.tls.alternative.certificateFile, .text(), .reloads)
            .meaning(
                "A second certificate of this server, with another type of key. A client gets one that it supports."
            ),
        Directive("tls-alt-key-file", \.tls.alternative.keyFile, .text(), .reloads)
            .meaning("The private key of `tls-alt-cert-file`."),
        Directive("tls-alt-key-file-pass", \.tls.alternative.password, .secret, .sensitive)
            .meaning("The password of `tls-alt-key-file`."),
        Directive("tls-client-cert-file", \.tls.client.certificateFile, .text(), .reloads)
            .meaning("The certificate for outgoing connections; by default `tls-cert-file`."),
        Directive("tls-client-key-file", \.tls.client.keyFile, .text(), .reloads)
            .meaning("The private key of `tls-client-cert-file`."),
        Directive("tls-client-key-file-pass", \.tls.client.password, .secret, .sensitive)
            .meaning("The password of `tls-client-key-file`."),
        Directive("tls-dh-params-file", \.tls.diffieHellmanFile, .text(), .reloads)
            .meaning("A file with parameters for Diffie-Hellman ciphers."),
        Directive("tls-protocols", \.tls.protocols, .text())
            .meaning("The allowed versions, such as `\"TLSv1.2 TLSv1.3\"`, which is also the default."),
        Directive("tls-ciphers", \.tls.ciphers, .text())
            .meaning("The allowed ciphers up to TLS 1.2, in the notation of OpenSSL."),
        Directive("tls-ciphersuites", \.tls.cipherSuites, .text())
            .meaning("The allowed ciphers of TLS 1.3, in the notation of OpenSSL."),
        Directive("tls-groups", \.tls.groups, .text())
            .meaning("The allowed groups of the key exchange, such as `X25519:P-256`."),
        Directive("tls-prefer-server-ciphers", \.tls.prefersServerCiphers, .boolean)
            .meaning("Chooses the cipher by the server's order, and not by the client's."),
        Directive("tls-session-caching", \.tls.cachesSessions, .boolean)
            .meaning("Lets clients resume a session, which makes reconnecting cheaper."),
        Directive("tls-session-cache-size", \.tls.sessionCacheCapacity, .integer(int32))
            .meaning("The number of sessions that are kept; 0 means no limit."),
        Directive("tls-session-cache-timeout", \.tls.sessionSeconds, .time(in: .seconds))
            .meaning("The seconds for which a session can be resumed."),
    ]
}
