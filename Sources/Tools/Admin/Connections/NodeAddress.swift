// The address at which a node serves clients.

internal import ApusSystem

package struct NodeAddress: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let host: String
    package let port: Int

    package init(host: String, port: Int) { (self.host, self.port) = (host, port) }

    /// Parses `host:port`, `[::1]:port`, a host with the port 6379, or a port of this machine.
    package init?(_ text: String) {
        var (host, digits) = (text[...], "6379"[...])
        if text.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }) {
            (host, digits) = ("127.0.0.1", text[...])
        } else if let colon = text.lastIndex(of: ":"), text.last != "]" {
            (host, digits) = (text[..<colon], text[colon...].dropFirst())
        }
        if host.first == "[", host.last == "]" { host = host.dropFirst().dropLast() }
        guard let port = UInt16(digits), port > 0, (1...255).contains(host.utf8.count),
            host.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || ".:-_%".contains($0)) })
        else { return nil }
        // Only an IPv6 address has colons. Other text with them may be a part of a URL, with a password.
        guard
            !host.contains(":") || host.prefix(while: { $0 != "%" }).allSatisfy({ $0.isHexDigit || ":.".contains($0) })
        else { return nil }
        self.init(host: String(host), port: Int(port))
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    package static func < (one: NodeAddress, other: NodeAddress) -> Bool {
        (one.host, one.port) < (other.host, other.port)
    }
}

extension NodeAddress {
    /// The IP addresses of the host. This may wait for a name server.
    var resolvedHosts: [String] { Socket.addresses(of: host) }
}
