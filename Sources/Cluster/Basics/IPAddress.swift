// Parses and normalizes literal IP addresses.

public enum IPAddress {
    /// The canonical text of a literal IPv4 or IPv6 address, nil for anything else.
    ///
    /// Nodes compare addresses as text, and `::FFFF`, `0:0::ffff` and `::ffff` are the same address.
    public static func canonical(_ text: String) -> String? {
        if ipv4(text.utf8) != nil { return text }  // IPv4 addresses have only one form.
        return ipv6(text.utf8[...]).map(format)
    }

    public static func isIPv6(_ address: String) -> Bool { address.utf8.contains(UInt8(ascii: ":")) }

    /// Parses four decimal numbers below 256 without leading zeros. The first number becomes the highest byte.
    ///
    /// This function allocates no memory, because a heartbeat can contain thousands of addresses.
    private static func ipv4(_ text: some Sequence<UInt8>) -> UInt32? {
        var (address, octet): (UInt32, UInt32) = (0, 0)
        var (digitCount, dotCount) = (0, 0)
        for byte in text {
            if byte == UInt8(ascii: ".") {
                guard digitCount > 0, dotCount < 3 else { return nil }
                address = address << 8 | octet
                (octet, digitCount, dotCount) = (0, 0, dotCount + 1)
                continue
            }
            guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte), digitCount == 0 || octet != 0 else {
                return nil
            }
            octet = octet * 10 + UInt32(byte - UInt8(ascii: "0"))
            digitCount += 1
            guard octet < 256 else { return nil }
        }
        return digitCount > 0 && dotCount == 3 ? address << 8 | octet : nil
    }

    /// Parses eight groups of 16 bits. `::` may replace one run of zero groups, and the last two groups may be written
    /// as an IPv4 address.
    private static func ipv6(_ text: Substring.UTF8View) -> [UInt16]? {
        let halves = split(text, atFirstDoubleColon: ())
        guard let head = groups(halves.head, mayEndInIPv4: halves.tail == nil) else { return nil }
        guard let tailText = halves.tail else { return head.count == 8 ? head : nil }
        guard let tail = groups(tailText, mayEndInIPv4: true), head.count + tail.count < 8 else { return nil }
        return head + [UInt16](repeating: 0, count: 8 - head.count - tail.count) + tail
    }

    private static func split(
        _ text: Substring.UTF8View,
        atFirstDoubleColon: Void
    ) -> (head: Substring.UTF8View, tail: Substring.UTF8View?) {
        let colon = UInt8(ascii: ":")
        for index in text.indices {
            let next = text.index(after: index)
            guard text[index] == colon, next < text.endIndex, text[next] == colon else { continue }
            return (text[..<index], text[text.index(after: next)...])
        }
        return (text, nil)
    }

    private static func groups(_ text: Substring.UTF8View, mayEndInIPv4: Bool) -> [UInt16]? {
        guard !text.isEmpty else { return [] }
        let fields = text.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
        var groups: [UInt16] = []
        for (position, field) in fields.enumerated() {
            if mayEndInIPv4, position == fields.count - 1, let address = ipv4(field) {
                groups.append(UInt16(address >> 16))
                groups.append(UInt16(address & 0xffff))
                continue
            }
            let isHexadecimal = field.allSatisfy { Character(Unicode.Scalar($0)).isHexDigit }
            guard (1...4).contains(field.count), isHexadecimal, let group = UInt16(Substring(field), radix: 16) else {
                return nil
            }
            groups.append(group)
        }
        return groups.count <= 8 ? groups : nil
    }

    /// RFC 5952: lower case, no leading zeros, `::` for the first longest run of two or more zero groups.
    private static func format(_ groups: [UInt16]) -> String {
        var longest = 0..<0
        var start = 0
        while start < groups.count {
            let end = groups[start...].firstIndex { $0 != 0 } ?? groups.count
            if end - start > max(longest.count, 1) { longest = start..<end }
            start = end + 1
        }
        func text(_ part: ArraySlice<UInt16>) -> String { part.map { String($0, radix: 16) }.joined(separator: ":") }
        // Redis and Valkey use inet_ntop of the C library, which writes the end of mapped addresses in the form of
        // IPv4.
        let isMapped = longest == 0..<5 && groups[5] == 0xffff || longest == 0..<6 && groups[6] != 0
        if isMapped {
            let octets = [groups[6] >> 8, groups[6] & 0xff, groups[7] >> 8, groups[7] & 0xff]
            let dotted = octets.map { String($0) }.joined(separator: ".")
            return longest.count == 5 ? "::ffff:\(dotted)" : "::\(dotted)"
        }
        guard !longest.isEmpty else { return text(groups[...]) }
        return text(groups[..<longest.lowerBound]) + "::" + text(groups[longest.upperBound...])
    }
}
