// Reads the value of a directive from text and writes it as text, whatever its type is.

/// A `Kind` that is bound to one value of the configuration.
final class DirectiveSyntax: Sendable {
    /// A value that was checked, and can be put into a configuration.
    struct Assignment {
        /// Whether it differs from the present value. The shown text may be rounded, so it cannot tell.
        let isNew: Bool
        let put: (inout Configuration) -> Void
    }

    /// Whether the number of arguments may differ from one. A single argument is then split at its spaces.
    let takesSeveralArguments: Bool
    /// Whether further lines in a file add to the value instead of replacing it.
    let addsUp: Bool
    let validValues: String?
    /// Checks the arguments of CONFIG SET, or of a line in a file.
    let read: @Sendable (_ arguments: [[UInt8]], _ isFurtherLine: Bool, Configuration) throws(Refusal) -> Assignment
    /// Returns the value as CONFIG GET shows it.
    let shown: @Sendable (Configuration) -> [UInt8]
    /// Returns the lines that CONFIG REWRITE writes.
    let lines: @Sendable (Configuration) -> [Directive.Line]

    init<Value>(
        _ kind: Kind<Value>,
        standard: @escaping @Sendable (Configuration) -> Value,
        get: @escaping @Sendable (Configuration) -> Value,
        put: @escaping @Sendable (Value, inout Configuration) -> Void
    ) {
        takesSeveralArguments = kind.takesSeveralArguments
        addsUp = kind.addsUp
        validValues = kind.validValues
        read = { (arguments, isFurtherLine, configuration) throws(Refusal) in
            guard kind.takesSeveralArguments || arguments.count == 1 else { throw Refusal.wrongNumberOfArguments }
            let present = get(configuration)
            let value = try kind.read(arguments, kind.addsUp && !isFurtherLine ? kind.read([[]], present) : present)
            return Assignment(isNew: value != present) { put(value, &$0) }
        }
        shown = { kind.show(get($0)) }
        lines = { kind.lines(get($0), standard($0)) }
    }
}
