// The name and the password of an ACL user, as a visitor gives them.

internal import ApusServer
internal import FoundationEssentials

struct Login: Sendable {
    /// The body of `/api/login`. Without fields, it asks to be the default user without a password.
    struct Form: Decodable {
        private let user: String?
        private let password: String?

        var login: Login? {
            guard user != nil || password != nil else { return nil }
            return Login(user: user ?? "", password: Array((password ?? "").utf8))
        }
    }

    let user: String
    let password: [UInt8]

    private init(user: String, password: [UInt8]) {
        (self.user, self.password) = (user.isEmpty ? "default" : user, password)
    }

    /// Like a client that sends no AUTH, a visitor without credentials is refused without an entry in ACL LOG.
    init(anonymousAt node: Node) throws(HTTPError) {
        guard node.needsNoLogin else { throw HTTPError(.unauthorized, "This node needs a password.") }
        self.init(user: "", password: [])
    }

    /// Parses an Authorization header. Source: RFC 7617.
    init(basic header: String) throws(HTTPError) {
        let words = header.split(separator: " ")
        guard words.count == 2, words[0].lowercased() == "basic", let pair = Data(base64Encoded: String(words[1])),
            let colon = pair.firstIndex(of: UInt8(ascii: ":"))
        else { throw HTTPError(.unauthorized, "Only Basic authentication is known.") }
        self.init(user: String(decoding: pair[..<colon], as: UTF8.self), password: Array(pair[colon...].dropFirst()))
    }
}
