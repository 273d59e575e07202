// A range of IP addresses, as `priority-subnets` lists them.

internal import Glibc

public struct Subnet: Equatable, Sendable {
    fileprivate let text: String
    private let address: UInt128
    /// The number of low bits that may differ.
    private let hostBitCount: Int

    /// - Parameter text: such as `10.0.0.0/8`, `fd00::/16`, or a single address.
    fileprivate init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        let width: UInt8 = parts[0].contains(":") ? 128 : 32
        guard let address = Self.address(String(parts[0])), let length = parts.count == 1 ? width : UInt8(parts[1]),
            length <= width
        else { return nil }
        (self.text, self.address, hostBitCount) = (text, address, Int(width - length))
    }

    public func contains(_ host: String) -> Bool { Self.address(host).map { ($0 ^ address) >> hostBitCount } == 0 }

    /// An address of IPv4 is mapped into IPv6, as a socket for both shows it.
    private static func address(_ text: String) -> UInt128? {
        var bytes = [UInt8](repeating: 0, count: 16)
        let full = text.contains(":") ? text : "::ffff:" + text
        guard !text.utf8.contains(0), text.contains(":") || text.contains("."),
            unsafe inet_pton(AF_INET6, full, &bytes) == 1
        else { return nil }
        return bytes.reduce(0) { $0 << 8 | UInt128($1) }
    }
}

extension Kind where Value == [Subnet] {
    static var subnets: Kind {
        @Sendable func show(_ subnets: [Subnet]) -> [UInt8] { Array(subnets.map(\.text).joined(separator: " ").utf8) }
        return Kind(
            several: { (arguments, _) throws(Refusal) in
                let words = arguments.flatMap { $0.split(whereSeparator: ", ".utf8.contains) }
                let subnets = words.compactMap { Subnet(String(decoding: $0, as: UTF8.self)) }
                guard subnets.count == words.count else {
                    throw Refusal("arguments must be IP addresses or subnets, such as 10.0.0.0/8")
                }
                return subnets
            },
            show: show,
            lines: { [Directive.Line(text: quoted(show($0)), isDefault: $0 == $1)] }
        )
    }
}

extension Configuration {
    /// The number of clients up to which a connection from this address is accepted.
    public func clientLimit(for host: String) -> Int {
        prioritySubnets.isEmpty || prioritySubnets.contains { $0.contains(host) }
            ? maxClients : maxClients - reservedClientCount
    }
}
