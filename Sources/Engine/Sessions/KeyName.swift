// A key that outlives its request.

internal import ApusProtocol

public struct KeyName: Hashable, Sendable {
    public let database: Int
    public let bytes: [UInt8]

    public init(_ bytes: [UInt8], in database: Int) {
        self.bytes = bytes
        self.database = database
    }

    public var slot: Int { bytes.withBytes { hashSlot(of: $0) } }
}
