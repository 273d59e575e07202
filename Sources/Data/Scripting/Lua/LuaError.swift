// The errors of Swift functions that scripts call, and the checks of their arguments.

internal import ApusProtocol

/// An error that is raised in Lua after the Swift function has returned.
enum LuaError: Error {
    /// The value on top of the stack.
    case value
    /// A message. Lua puts the caller's line number before it, if that is known.
    case text(String)
    /// A message about the argument at this position.
    case argument(Int, String)

    static let outOfMemory = text("not enough memory")
    static let stackOverflow = text("stack overflow")
}

extension LuaStack {
    func stringArgument(_ position: Int) throws(LuaError) -> Bytes {
        guard let bytes = bytes(at: position) else { throw wrongType(at: position, expected: "string") }
        return bytes
    }

    func numberArgument(_ position: Int) throws(LuaError) -> Double {
        guard let number = number(at: position) else { throw wrongType(at: position, expected: "number") }
        return number
    }

    /// Returns an argument without its fraction, limited to 32 bits so that sums cannot overflow.
    ///
    /// - Parameter fallback: the value of an omitted argument; nil if it is required.
    func integerArgument(_ position: Int, or fallback: Int? = nil) throws(LuaError) -> Int {
        if let fallback, isNil(at: position) { return fallback }
        return Int(Int32(clamping: try numberArgument(position).truncated))
    }

    private func wrongType(at position: Int, expected: String) -> LuaError {
        .argument(position, "\(expected) expected, got \(typeName(at: position))")
    }
}

extension Double {
    /// The number without its fraction. It is `Int64.min` if it does not fit, as in Redis on x86.
    var truncated: Int64 { magnitude < 0x1p63 ? Int64(self) : .min }
}
