// The regular expressions of ARGREP and JSONPath. RE2 does not backtrack, so `(a+)+$` takes no exponential time.

public import ApusProtocol
internal import CApusRE2
internal import Synchronization

/// Memory: owns the compiled pattern, of at most a megabyte. Thread: any; RE2 has its own locks.
@safe
public final class RegularExpression: @unchecked Sendable {
    public struct Failure: Error {
        public let text: String
        /// Whether the pattern may be valid, and only passes a limit of RE2.
        public var isTooLarge = false
    }

    public enum Dialect: Sendable {
        /// A dot matches any byte.
        case bytes, bytesIgnoringCase
        /// UTF-8. A dot matches any character but a line feed.
        case text
    }

    private let pattern: OpaquePointer
    private let source: [UInt8]
    private let dialect: Dialect

    /// The expressions that were compiled last. Compiling takes longer than searching a small array.
    private static let recent = Mutex<[RegularExpression]>([])
    private static let recentCount = 4

    public static func compiled(_ text: Bytes, as dialect: Dialect) throws(Failure) -> RegularExpression {
        let source = text.array
        let known = recent.withLock { $0.first { $0.source == source && $0.dialect == dialect } }
        if let known { return known }
        let expression = try RegularExpression(text, dialect)
        recent.withLock { $0 = [expression] + $0.prefix(recentCount - 1) }
        return expression
    }

    private init(_ text: Bytes, _ dialect: Dialect) throws(Failure) {
        source = text.array
        self.dialect = dialect
        unsafe pattern = apus_pattern_compile(text.base, text.count, dialect == .text, dialect == .bytesIgnoringCase)
        guard !text.isEmpty else { throw Failure(text: "regular expression is empty") }
        guard let error = unsafe apus_pattern_error(pattern) else { return }
        let reason = unsafe String(cString: error)
        guard reason.hasPrefix("invalid escape sequence"), reason.last?.isNumber == true else {
            let isTooLarge = ["pattern too large", "invalid repetition size"].contains(where: reason.hasPrefix)
            throw Failure(text: "invalid regular expression: " + reason, isTooLarge: isTooLarge)
        }
        throw Failure(text: "regular expression backreferences are not supported")
    }

    deinit { unsafe apus_pattern_free(pattern) }

    /// The size of the compiled program, which bounds the work for each byte of a text.
    public var instructionCount: Int { Int(unsafe apus_pattern_size(pattern)) }

    /// Whether a part of `text` matches.
    public func matches(_ text: Bytes) -> Bool { unsafe apus_pattern_matches(pattern, text.base, text.count) }
}
