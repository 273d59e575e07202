// What a keyspace needs from a type of value that is not built in. docs/internals/value-types.md shows how to add one.

public import ApusProtocol

/// A struct whose copies share their memory until one of them changes.
///
/// Copying must take constant time, and the first change after it must copy only small parts. COPY, snapshots and long
/// reads then simply take a copy, which another thread may read while commands change the original.
public protocol BoxedValue: Sendable {
    static var kind: ValueKind { get }

    /// The number of elements. A value without elements is removed with its key.
    var count: Int { get }
    /// The memory that the value refers to, including what it shares with copies. Takes constant time.
    var usedBytes: Int { get }
    /// Whether the value names other keys, which its commands then use without declaring them. Takes constant time.
    var hasCompanions: Bool { get }

    /// Frees about `budget` blocks, and lowers the budget. Returns whether little enough is left to free it at once.
    /// After the first call, the value is used for nothing else.
    mutating func freeSlice(budget: inout Int) -> Bool
    /// Adds the contents for DEBUG DIGEST.
    func digest<Digest: ValueDigest>(into digest: inout Digest)
    /// Stops the process if the value is inconsistent. For tests.
    func checkInvariants()

    /// Whether small values of this type may become cold. The next two members are needed only then.
    static var hasPlainForm: Bool { get }
    /// Bytes that are equal only for equal values.
    var plainForm: [UInt8] { get }
    static func make(fromPlainForm bytes: Bytes) -> Self
}

extension BoxedValue {
    @inlinable public var hasCompanions: Bool { false }
    public static var hasPlainForm: Bool { false }
    public var plainForm: [UInt8] { preconditionFailure("the type has no plain form") }
    public static func make(fromPlainForm bytes: Bytes) -> Self { preconditionFailure("the type has no plain form") }
}

/// The names and the number by which clients know a type.
public struct ValueKind: Sendable {
    /// The reply of TYPE.
    public let name: StaticString
    /// The reply of OBJECT ENCODING.
    public let encodingName: StaticString
    /// The number of the type in Redis, with which a digest begins.
    public let digestNumber: Int

    public init(name: StaticString, encodingName: StaticString, digestNumber: Int) {
        (self.name, self.encodingName, self.digestNumber) = (name, encodingName, digestNumber)
    }
}

public protocol ValueDigest {
    /// Creates the digest of nothing.
    init()
    /// Adds bytes so that the order of calls matters.
    mutating func append(_ bytes: Bytes)
    /// Adds a digest so that the order of calls does not matter.
    mutating func add(_ other: Self)
}

/// Returns the size of the block that jemalloc allocates for `byteCount` bytes: it has four sizes for each doubling.
@inlinable
public func allocatedBytes(for byteCount: Int) -> Int {
    let step = max(16, 1 << (Int.bitWidth - 3 - (byteCount - 1).leadingZeroBitCount))
    return (byteCount + step - 1) & ~(step - 1)
}

extension Array {
    /// The memory of the array's own block, whose capacity fills it. It has a header of 32 bytes.
    @inlinable public var usedBytes: Int { capacity == 0 ? 0 : 32 + capacity * MemoryLayout<Element>.stride }
}
