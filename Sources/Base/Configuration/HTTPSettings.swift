// The directives of the HTTP port, and their values.

public struct HTTPSettings: Equatable, Sendable {
    /// With `auto`, the port uses TLS if `tls-port` is set.
    public enum Encryption: String, Choice { case auto, yes, no }

    public var port = 0
    public var binds = ["127.0.0.1", "-::1"]
    public var hosts: [String] = []
}

extension TLSSettings {
    public var encryptsHTTP: Bool { httpEncryption == .auto ? port != 0 : httpEncryption == .yes }
}

extension Directive {
    static let http: [Directive] = [
        Directive("http-port", \.http.port, .integer(0...65535), .immutable)
            .meaning("The port of the console, `/metrics`, `/healthz`, `/readyz` and `/writable`; 0 turns it off."),
        Directive("http-bind", \.http.binds, .addresses, .immutable)
            .meaning("The addresses on which `http-port` listens, written as for `bind`."),
        Directive("http-hosts", \.http.hosts, .addresses)
            .meaning("The names by which HTTP clients may call this node, besides its addresses and its own names."),
        Directive("http-tls", \.tls.httpEncryption, .choice, .immutable)
            .meaning("Whether `http-port` uses TLS with the node's certificate; `auto` does if `tls-port` is set."),
    ]
}
