// Parses the options of SET, MSETEX and GETEX: conditions, GET and the expiry.

internal import ApusKeyspace
internal import ApusProtocol

struct StringOptions {
    /// The condition for the write.
    enum Condition: Equatable {
        case none, isMissing, isPresent
        /// The current string equals the argument at this position.
        case isEqual(toArgument: Int)
    }

    /// The options that a command accepts in addition to those of `ExpiryClause`.
    struct AcceptedOptions: OptionSet {
        let rawValue: Int
        static let presence = AcceptedOptions(rawValue: 1)
        static let equality = AcceptedOptions(rawValue: 2)
        static let get = AcceptedOptions(rawValue: 4)
        static let keepTTL = AcceptedOptions(rawValue: 8)
        static let persist = AcceptedOptions(rawValue: 16)
        /// IFNE, IFDEQ and IFDNE of Redis 8.4. It replicates a write only if the condition was met, so they are skipped.
        static let metConditions = AcceptedOptions(rawValue: 32)

        static let set: Self = [.presence, .equality, .get, .keepTTL]
        static let msetex: Self = [.presence, .keepTTL]
        static let getex: Self = .persist
    }

    private(set) var condition = Condition.none
    private(set) var lifetime = Lifetime.unspecified
    private(set) var returnsPrevious = false

    /// Parses the arguments from `first` on. Options may come in any order, and all but IFEQ may be repeated.
    init(_ arguments: Arguments, from first: Int, accepting accepted: AcceptedOptions) throws(CommandError) {
        var index = first
        while index < arguments.count {
            let word = arguments[index]
            if let clause = ExpiryClause(arguments, wordAt: index) {
                try lifetime.choose(.until(clause))
                index += 1
            } else if accepted.contains(.presence), word.isWord("NX") {
                try choose(.isMissing)
            } else if accepted.contains(.presence), word.isWord("XX") {
                try choose(.isPresent)
            } else if accepted.contains(.equality), word.isWord("IFEQ"), index + 1 < arguments.count {
                try choose(.isEqual(toArgument: index + 1))
                index += 1
            } else if accepted.contains(.metConditions), index + 1 < arguments.count,
                word.isWord("IFNE") || word.isWord("IFDEQ") || word.isWord("IFDNE")
            {
                index += 1
            } else if accepted.contains(.get), word.isWord("GET") {
                returnsPrevious = true
            } else if accepted.contains(.keepTTL), word.isWord("KEEPTTL") {
                try lifetime.choose(.kept)
            } else if accepted.contains(.persist), word.isWord("PERSIST") {
                try lifetime.choose(.persistent)
            } else {
                throw .syntax
            }
            index += 1
        }
    }

    private mutating func choose(_ new: Condition) throws(CommandError) {
        guard condition == .none || condition == new else { throw .syntax }
        condition = new
    }

    /// Whether the command must look up the old value.
    var looksAtPrevious: Bool { returnsPrevious || condition != .none }

    /// Whether the old value must be a string.
    var needsString: Bool {
        if case .isEqual = condition { return true }
        return returnsPrevious
    }

    /// Whether the condition allows the write if `previous` is the current entry.
    func isMet(by previous: Entry?, _ arguments: Arguments) -> Bool {
        switch condition {
        case .none: true
        case .isMissing: previous == nil
        case .isPresent: previous != nil
        case .isEqual(let index): previous?.string.isEqual(to: arguments[index]) ?? false
        }
    }
}
