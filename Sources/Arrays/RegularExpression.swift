// The regular expressions of ARGREP. RE2 does not backtrack, so `(a+)+$` takes no exponential time.

internal import ApusProtocol
internal import CApusRE2
internal import Synchronization

/// Memory: owns the compiled pattern, of at most a megabyte. Thread: any; RE2 has its own locks.
@safe
final class RegularExpression: @unchecked Sendable {
    struct Failure: Error { let text: String }

    private let pattern: OpaquePointer
    private let source: [UInt8]
    private let ignoresCase: Bool

    /// The expressions that were compiled last. Compiling takes longer than searching a small array.
    private static let recent = Mutex<[RegularExpression]>([])
    private static let recentCount = 4

    static func compiled(_ text: Bytes, ignoringCase: Bool) throws(Failure) -> RegularExpression {
        let source = text.array
        let known = recent.withLock { $0.first { $0.source == source && $0.ignoresCase == ignoringCase } }
        if let known { return known }
        let expression = try RegularExpression(text, ignoringCase: ignoringCase)
        recent.withLock { $0 = [expression] + $0.prefix(recentCount - 1) }
        return expression
    }

    private init(_ text: Bytes, ignoringCase: Bool) throws(Failure) {
        (source, ignoresCase) = (text.array, ignoringCase)
        unsafe pattern = apus_pattern_compile(text.base, text.count, ignoringCase)
        guard !text.isEmpty else { throw Failure(text: "regular expression is empty") }
        guard let error = unsafe apus_pattern_error(pattern) else { return }
        let reason = unsafe String(cString: error)
        guard reason.hasPrefix("invalid escape sequence"), reason.last?.isNumber == true else {
            throw Failure(text: "invalid regular expression: " + reason)
        }
        throw Failure(text: "regular expression backreferences are not supported")
    }

    deinit { unsafe apus_pattern_free(pattern) }

    /// Whether a part of `text` matches.
    func matches(_ text: Bytes) -> Bool { unsafe apus_pattern_matches(pattern, text.base, text.count) }
}
