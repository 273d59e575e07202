// A key that outlives its request.

public import ApusProtocol

public struct KeyName: Hashable, Sendable {
    public let database: Int
    public let bytes: [UInt8]

    public init(_ bytes: [UInt8], in database: Int) {
        self.bytes = bytes
        self.database = database
    }

}

extension Placement {
    public func slot(of key: KeyName) -> Int { key.bytes.withBytes { slot(of: $0, in: key.database) } }
}
