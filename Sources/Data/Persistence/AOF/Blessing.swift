// A DUMP payload lacks the flag of BLESS, so each copy of a key sends a command after the value.

public enum Blessing {
    /// The reply if the key has expired since its value arrived.
    public static let missingKeyError = "ERR no such key"

    public static func command(for key: [UInt8], isOn: Bool = true) -> [[UInt8]] {
        [Array("BLESS".utf8), Array((isOn ? "SET" : "CLEAR").utf8), key, Array("NO-EVICT".utf8)]
    }
}
