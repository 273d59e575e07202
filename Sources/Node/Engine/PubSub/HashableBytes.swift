// A byte string that serves as the key of a dictionary.

internal import ApusProtocol

/// Bytes that are hashed in one step. An array would hash them one by one.
struct HashableBytes: Hashable, Sendable {
    let bytes: [UInt8]

    init(_ bytes: Bytes) { self.bytes = bytes.array }
    init(_ bytes: [UInt8]) { self.bytes = bytes }

    func hash(into hasher: inout Hasher) { unsafe bytes.withUnsafeBytes { unsafe hasher.combine(bytes: $0) } }
}
