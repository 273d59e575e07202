// A node as the command line names it: by its address, or by a URL as in redis-cli.
//
//     redis://[[user:]password@]host[:port][/0]        rediss:// is the same with TLS

internal import ApusAdmin
internal import ArgumentParser

struct Endpoint: ExpressibleByArgument {
    /// The parts of a URL besides the address.
    struct Credentials {
        var user: String?
        var password: [UInt8]?
        var usesTLS = false
    }

    /// An invalid URL fails only when it is used, because the parser of arguments would print it with its password.
    private let parts: Result<(NodeAddress, Credentials), ValidationError>

    private static let usesTLS = ["redis": false, "rediss": true, "valkey": false, "valkeys": true]

    init?(argument text: String) {
        let pieces = text.pieces(around: "://")
        if pieces.count > 1 || text.contains("@") {
            let (scheme, rest) =
                pieces.count > 1 ? (pieces[0].lowercased(), text[pieces[1].startIndex...]) : ("", text[...])
            parts = Result { () throws(ValidationError) in try Self.parse(scheme, rest) }
        } else {
            guard let address = NodeAddress(text) else { return nil }
            parts = .success((address, Credentials()))
        }
    }

    /// Returns nil if the name of a node is an id.
    init?(naming name: String) {
        guard name.count < 6 || !name.allSatisfy(\.isHexDigit) else { return nil }
        self.init(argument: name)
    }

    var address: NodeAddress { get throws { try parts.get().0 } }
    var credentials: Credentials { get throws { try parts.get().1 } }

    /// Returns the id or the address in the name of a node. Unlike a URL, it may be printed.
    static func plainName(_ name: String) throws -> String {
        guard name.contains("/") || name.contains("@") else { return name }
        return try Endpoint(argument: name)?.address.description ?? name
    }

    private static func parse(_ scheme: String, _ rest: Substring) throws(ValidationError) -> (NodeAddress, Credentials)
    {
        guard let usesTLS = usesTLS[scheme] else {
            throw ValidationError("A URL must begin with redis:// or rediss://.")
        }
        var (credentials, place) = (Credentials(usesTLS: usesTLS), rest)
        if let sign = rest.lastIndex(of: "@") {
            place = rest[sign...].dropFirst()
            let words = rest[..<sign].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            if words.count == 2, !words[0].isEmpty {
                credentials.user = String(decoding: try decoded(words[0]), as: UTF8.self)
            }
            if let password = words.last, !password.isEmpty { credentials.password = try decoded(password) }
        }
        let host = place.prefix { $0 != "/" && $0 != "?" }
        guard ["", "/", "/0"].contains(place[host.endIndex...]) else {
            throw ValidationError("Leave out the database and the options after the host of the URL.")
        }
        guard let address = NodeAddress(host.first ?? ":" == ":" ? "127.0.0.1\(host)" : String(host)) else {
            throw ValidationError("The URL has no valid host and port.")
        }
        return (address, credentials)
    }

    /// Replaces each `%` with its two hexadecimal digits by a byte.
    private static func decoded(_ text: Substring) throws(ValidationError) -> [UInt8] {
        let pieces = text.utf8.split(separator: UInt8(ascii: "%"), omittingEmptySubsequences: false)
        var bytes = Array(pieces[0])
        for piece in pieces.dropFirst() {
            let digits = piece.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
            guard digits.count == 2 else { throw ValidationError("In a URL, write % in a user or password as %25.") }
            bytes += [UInt8(digits[0] << 4 | digits[1])] + piece.dropFirst(2)
        }
        return bytes
    }
}
