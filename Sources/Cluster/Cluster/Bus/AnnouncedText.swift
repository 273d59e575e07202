// Checks the characters of the names and addresses that a node announces. Other nodes must be able to write these
// strings to nodes.conf and parse them again.

public enum AnnouncedText {
    /// The length above which the name or zone of another node is ignored. Valkey does not limit them.
    static let longestForeignName = 4096

    /// The canonical text of a literal address, or a host name as it is. Empty for anything else.
    static func host(_ text: String) -> String {
        if let address = IPAddress.canonical(text) { return address }
        // A resolver would read a text like “010.0.0.9” as some address.
        return isAddress(text) && text.contains(where: \.isLetter) ? text : ""
    }

    /// Whether `text` is allowed as `cluster-announce-ip`: it must fit into the address field of a packet.
    public static func isAddress(_ text: String) -> Bool {
        text.utf8.count < BusLayout.ipLength && text.utf8.allSatisfy(isAllowedInAddress)
    }

    /// Whether `text` may be announced as a host name, a node's name or a zone.
    public static func isName(_ text: String) -> Bool {
        text.utf8.count < 256 && text.utf8.allSatisfy(isAllowedInLine)
    }

    /// Allows letters, digits and `.:-_%`. This covers IP addresses, including an IPv6 zone, and host names, which some
    /// administrators announce instead of an address.
    static func isAllowedInAddress(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "z"),
            UInt8(ascii: "A")...UInt8(ascii: "Z"):
            true
        case UInt8(ascii: "."), UInt8(ascii: ":"), UInt8(ascii: "-"), UInt8(ascii: "_"), UInt8(ascii: "%"): true
        default: false
        }
    }

    /// Visible ASCII without `,`, `=` and `@`, which separate the parts of a line of nodes.conf.
    static func isAllowedInLine(_ byte: UInt8) -> Bool {
        guard (0x21...0x7e).contains(byte) else { return false }
        return byte != UInt8(ascii: ",") && byte != UInt8(ascii: "=") && byte != UInt8(ascii: "@")
    }
}
