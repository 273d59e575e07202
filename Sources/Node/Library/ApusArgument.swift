// The words of a command.

/// A value that can be a word of a command. Strings, numbers and arrays of bytes conform.
public protocol ApusArgument: Sendable {
    /// The bytes that the server gets.
    var argumentBytes: [UInt8] { get }
}

extension ApusArgument where Self: StringProtocol {
    public var argumentBytes: [UInt8] { Array(utf8) }
}

extension ApusArgument where Self: BinaryInteger {
    public var argumentBytes: [UInt8] { Array(description.utf8) }
}

extension String: ApusArgument {}
extension Substring: ApusArgument {}
extension Int: ApusArgument {}
extension Int32: ApusArgument {}
extension Int64: ApusArgument {}
extension UInt: ApusArgument {}
extension UInt32: ApusArgument {}
extension UInt64: ApusArgument {}

extension Double: ApusArgument {
    public var argumentBytes: [UInt8] { Array(description.utf8) }
}

extension [UInt8]: ApusArgument {
    public var argumentBytes: [UInt8] { self }
}
