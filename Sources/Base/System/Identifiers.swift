// Random identifiers, such as the run ID and replication IDs.

internal import ApusProtocol

/// Returns 40 random hexadecimal digits.
package func randomID() -> String { (0..<20).map { _ in UInt8.random(in: 0...255) }.hexText }
