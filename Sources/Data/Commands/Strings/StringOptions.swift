// Parses the options of SET, MSETEX and GETEX: conditions, GET and the expiry.

internal import ApusKeyspace
internal import ApusProtocol

struct StringOptions {
    /// The condition of NX or XX.
    enum Condition { case none, isMissing, isPresent }

    /// The options that a command accepts in addition to those of `ExpiryClause`.
    struct AcceptedOptions: OptionSet {
        let rawValue: Int
        static let presence = AcceptedOptions(rawValue: 1)
        static let comparison = AcceptedOptions(rawValue: 2)
        static let get = AcceptedOptions(rawValue: 4)
        static let keepTTL = AcceptedOptions(rawValue: 8)
        static let persist = AcceptedOptions(rawValue: 16)
        /// The command comes from a primary or a file, so IFEQ may be combined as Redis allows it. A write is only
        /// replicated if its condition was met, so the other comparisons are skipped.
        static let replayed = AcceptedOptions(rawValue: 32)
        /// IFEQ may be repeated and may stand before NX or XX, as in Redis.
        static let ordersOfRedis = AcceptedOptions(rawValue: 64)

        static let set: Self = [.presence, .comparison, .get, .keepTTL]
        static let msetex: Self = [.presence, .keepTTL]
        static let getex: Self = .persist
    }

    private(set) var condition = Condition.none
    /// The comparison with the present string, and the position of its argument.
    private var comparison: (condition: ValueCondition, index: Int)?
    private(set) var lifetime = Lifetime.unspecified
    private(set) var returnsPrevious = false

    /// Parses the arguments from `first` on. Options may come in any order, and all but IFEQ may be repeated.
    ///
    /// IFEQ excludes NX and XX, as in Valkey. The other comparisons may stand before one of them, as in Redis.
    init(_ arguments: Arguments, from first: Int, accepting accepted: AcceptedOptions) throws(CommandError) {
        var index = first
        while index < arguments.count {
            let word = arguments[index]
            if let clause = ExpiryClause(arguments, wordAt: index) {
                try lifetime.choose(.until(clause))
                index += 1
            } else if accepted.contains(.presence), word.isWord("NX") {
                try choose(.isMissing, accepted)
            } else if accepted.contains(.presence), word.isWord("XX") {
                try choose(.isPresent, accepted)
            } else if accepted.contains(.comparison), index + 1 < arguments.count, let new = ValueCondition(word) {
                index += 1
                try choose(new, at: index, accepted)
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

    private mutating func choose(_ new: Condition, _ accepted: AcceptedOptions) throws(CommandError) {
        guard condition == .none || condition == new, !hasExclusiveComparison(accepted) else { throw .syntax }
        condition = new
    }

    private mutating func choose(_ new: ValueCondition, at index: Int, _ accepted: AcceptedOptions) throws(CommandError)
    {
        if accepted.contains(.replayed), new != .isEqual { return }
        guard condition == .none, comparison?.condition ?? new == new, !hasExclusiveComparison(accepted) else {
            throw .syntax
        }
        comparison = (new, index)
    }

    private func hasExclusiveComparison(_ accepted: AcceptedOptions) -> Bool {
        comparison?.condition == .isEqual && accepted.isDisjoint(with: [.replayed, .ordersOfRedis])
    }

    /// Whether the command must look up the old value.
    var looksAtPrevious: Bool { returnsPrevious || condition != .none || comparison != nil }
    var comparesValue: Bool { comparison != nil }

    /// Whether the conditions allow the write if `previous` is the current entry.
    func isMet(by previous: Entry?, _ arguments: Arguments) throws(CommandError) -> Bool {
        guard condition != (previous == nil ? .isPresent : .isMissing) else { return false }
        guard let comparison else { return true }
        guard previous?.isString ?? true else { throw .wrongType }
        return try comparison.condition.isMet(by: previous?.string, arguments[comparison.index])
    }
}
