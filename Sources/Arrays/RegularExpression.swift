// The regular expressions of ARGREP. RE2 does not backtrack, so `(a+)+$` takes no exponential time.

internal import ApusProtocol
internal import CApusRE2

/// Memory: owns the compiled pattern.
@safe
final class RegularExpression {
    struct Failure: Error { let text: String }

    private let pattern: OpaquePointer

    init(_ text: Bytes, ignoringCase: Bool) throws(Failure) {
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
