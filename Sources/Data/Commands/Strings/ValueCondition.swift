// The conditions of SET and DELEX about the present string of a key, and the digest that two of them compare.

internal import ApusKernels
internal import ApusKeyspace
internal import ApusProtocol

/// A comparison of a string with an argument: IFEQ, IFNE, IFDEQ or IFDNE.
enum ValueCondition {
    case isEqual, differs, hasDigest, hasOtherDigest

    init?(_ word: Bytes) {
        if word.isWord("IFEQ") {
            self = .isEqual
        } else if word.isWord("IFNE") {
            self = .differs
        } else if word.isWord("IFDEQ") {
            self = .hasDigest
        } else if word.isWord("IFDNE") {
            self = .hasOtherDigest
        } else {
            return nil
        }
    }

    /// Whether `string` meets the condition. A missing string differs from every argument.
    func isMet(by string: StringValue?, _ argument: Bytes) throws(CommandError) -> Bool {
        let wantsEquality = self == .isEqual || self == .hasDigest
        guard let string else { return !wantsEquality }
        if self == .isEqual || self == .differs { return string.isEqual(to: argument) == wantsEquality }
        guard argument.count == 16 else { throw .text("ERR must be exactly 16 hexadecimal characters") }
        return (argument.text.lowercased() == string.digest) == wantsEquality
    }
}

extension StringValue {
    /// The XXH3 hash of 64 bits, as 16 hexadecimal digits in lower case.
    var digest: String { withBytes { Kernels.chosen.xxh3(of: $0) }.hexText }
}
