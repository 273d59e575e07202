// Random identifiers, such as the run ID and replication IDs.

/// Returns 40 random hexadecimal digits.
package func randomID() -> String { (0..<20).map { _ in hexText(.random(in: 0...255)) }.joined() }

/// Returns `byte` as two hexadecimal digits.
func hexText(_ byte: UInt8) -> String {
    let digits = Array("0123456789abcdef")
    return String([digits[Int(byte >> 4)], digits[Int(byte & 15)]])
}
