// Parses and normalizes literal IP addresses with the C library, as Redis and Valkey do.

internal import Glibc

public enum IPAddress {
    /// The canonical text of a literal IPv4 or IPv6 address, nil for anything else.
    ///
    /// Nodes compare addresses as text, and `::FFFF`, `0:0::ffff` and `::ffff` are the same address.
    public static func canonical(_ text: String) -> String? {
        guard !text.utf8.contains(0) else { return nil }  // C would ignore the rest.
        var address = in6_addr()
        // IPv4 addresses have only one form. This allocates no memory, as a heartbeat can have thousands of them.
        if unsafe text.withCString({ unsafe inet_pton(AF_INET, $0, &address) }) == 1 { return text }
        var bytes = [UInt8](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        guard unsafe inet_pton(AF_INET6, text, &address) == 1,
            unsafe inet_ntop(AF_INET6, &address, &bytes, socklen_t(bytes.count)) != nil
        else { return nil }
        return String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
    }

    public static func isIPv6(_ address: String) -> Bool { address.utf8.contains(UInt8(ascii: ":")) }
}
