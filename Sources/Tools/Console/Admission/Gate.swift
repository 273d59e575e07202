// The checks that do not depend on a user. They keep out strangers, and other web sites that use the operator's browser.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusServer
internal import Glibc

struct Gate {
    private let node: Node
    private let request: HTTPRequest
    private let configuration: Configuration

    private static let machineName: String = {
        var room = [CChar](repeating: 0, count: 256)
        unsafe gethostname(&room, room.count - 1)
        return String(decoding: room.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }()

    init(_ node: Node, _ request: HTTPRequest) {
        (self.node, self.request, configuration) = (node, request, node.currentConfiguration)
    }

    /// Applies the rules of the port for clients.
    func checkPeer() throws(HTTPError) {
        if node.isProtected(from: request.peer, configuration) {
            throw HTTPError(
                .forbidden,
                "Apus runs in protected mode: the default user has no password, so only this machine may connect."
            )
        }
        if request.isEncrypted, configuration.tls.clientAuthentication == .yes, !request.isCertified {
            throw HTTPError(.forbidden, "This node needs a client certificate (tls-auth-clients).")
        }
    }

    /// Refuses unknown names. The owner of a name can let it lead here, and its pages would then be of the same origin
    /// as the console (DNS rebinding).
    func checkHost() throws(HTTPError) {
        let name = request.authority.name
        let listed = configuration.http.hosts.flatMap { $0.split(separator: ",") }.map {
            HTTPRequest.parts(of: $0).name
        }
        let known = ["localhost", Self.machineName, configuration.clusterAnnounceHostname] + listed
        guard !name.isEmpty, IPAddress.canonical(name) != nil || known.contains(where: { $0.lowercased() == name })
        else {
            throw HTTPError(
                .forbidden,
                "This node is not known by that name. Use its address, or add the name to http-hosts."
            )
        }
    }

    /// Refuses requests that a page of another origin has caused.
    func checkOrigin() throws(HTTPError) {
        let host = request.headers[.host] ?? ""
        // A proxy may have removed the TLS.
        let origins = ["https://\(host)"] + (request.isEncrypted ? [] : ["http://\(host)"])
        let refusal = "Requests of other web sites are refused."
        guard request.headers[.fetchSite].map(["same-origin", "none"].contains) ?? true else {
            throw HTTPError(.forbidden, refusal)
        }
        guard request.headers[.origin].map(origins.contains) ?? true else {
            throw HTTPError(
                .forbidden,
                "\(refusal) The headers Origin and Host differ. A proxy must pass on Host with its port; "
                    + "for nginx, write: proxy_set_header Host $http_host;"
            )
        }
        // No form can send this type, and no script of another origin without a permission that is never given.
        guard request.method != "POST" || request.headers[.contentType] == "application/json" else {
            throw HTTPError(.badRequest, "The Content-Type must be application/json.")
        }
    }
}

extension HTTPRequest {
    /// The parts of the Host header.
    var authority: (name: String, port: UInt16) { Self.parts(of: (headers[.host] ?? "")[...]) }

    /// The name is in lowercase, and without brackets or a final dot. The port is 0 if none is given.
    fileprivate static func parts(of authority: Substring) -> (name: String, port: UInt16) {
        var (name, port) = (authority.lowercased()[...], UInt16(0))
        if let colon = name.lastIndex(of: ":"), let number = UInt16(name[colon...].dropFirst()) {
            (name, port) = (name[..<colon], number)
        }
        if name.last == "." { name.removeLast() }
        return (String(name.first == "[" && name.last == "]" ? name.dropFirst().dropLast() : name), port)
    }
}
