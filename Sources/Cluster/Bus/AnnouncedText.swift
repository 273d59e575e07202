// Checks the characters of the names and addresses that a node announces. Other nodes must be able to write these
// strings to nodes.conf and parse them again.

public enum AnnouncedText {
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
