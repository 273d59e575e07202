// Parses the arguments of HSETEX, HGETEX and HEXPIRE, and those of SADDEX and SEXPIRE.
//
// Valkey wants the options before the fields. Redis 8.8 accepts them anywhere, and has other errors and limits.

internal import ApusKeyspace
internal import ApusProtocol

/// The options of HSETEX and HGETEX.
struct FieldOptions {
    enum Purpose { case reading, writing }

    /// A condition on the existence of the key or of the fields.
    enum Condition: Equatable {
        case none, isMissing, isPresent

        func isMet(_ isPresent: Bool) -> Bool {
            switch self {
            case .none: true
            case .isMissing: !isPresent
            case .isPresent: isPresent
            }
        }

        mutating func choose(_ new: Condition) throws(CommandError) {
            guard self == .none || self == new else { throw .syntax }
            self = new
        }
    }

    private(set) var keyCondition = Condition.none
    private(set) var fieldCondition = Condition.none
    private(set) var lifetime = Lifetime.unspecified

    init(_ arguments: Arguments, in positions: Range<Int>, of purpose: Purpose) throws(CommandError) {
        try read(arguments, in: positions, of: purpose)
    }

    mutating func read(_ arguments: Arguments, in positions: Range<Int>, of purpose: Purpose) throws(CommandError) {
        var index = positions.lowerBound
        while index < positions.upperBound {
            let word = arguments[index]
            if index + 1 < positions.upperBound, let clause = ExpiryClause(arguments, wordAt: index) {
                try lifetime.choose(.until(clause))
                index += 1
            } else if purpose == .reading, word.isWord("PERSIST") {
                try lifetime.choose(.persistent)
            } else if purpose == .writing, word.isWord("KEEPTTL") {
                try lifetime.choose(.kept)
            } else if purpose == .writing, word.isWord("NX") {
                try keyCondition.choose(.isMissing)
            } else if purpose == .writing, word.isWord("XX") {
                try keyCondition.choose(.isPresent)
            } else if purpose == .writing, word.isWord("FNX") {
                try fieldCondition.choose(.isMissing)
            } else if purpose == .writing, word.isWord("FXX") {
                try fieldCondition.choose(.isPresent)
            } else {
                throw .syntax
            }
            index += 1
        }
    }
}

extension FieldOptions {
    /// Returns the options and the fields of HSETEX or HGETEX.
    static func parse(_ call: Call, of purpose: Purpose) throws(CommandError) -> (FieldOptions, FieldList) {
        if call.followsRedis88 { return try parseAsRedis(call, of: purpose) }
        let wordIndex = try FieldList.wordIndex(in: call, from: 2)
        var options = try FieldOptions(call.arguments, in: 2..<wordIndex, of: purpose)
        let fields = try FieldList(call, wordAt: wordIndex, step: purpose.step, takesOptions: purpose == .writing)
        try options.read(call.arguments, in: fields.laterOptions, of: purpose)
        return (options, fields)
    }

    private static func parseAsRedis(_ call: Call, of purpose: Purpose) throws(CommandError) -> (Self, FieldList) {
        if purpose == .reading { try call.requireNothing(or: .hash) }
        var options = try FieldOptions(call.arguments, in: 2..<2, of: purpose)
        let fields = try FieldList.amongOptions(of: call, .fields, step: purpose.step) { index throws(CommandError) in
            try options.readAsRedis(call, at: index, of: purpose)
        }
        return (options, fields)
    }

    /// Returns the options and the members of SADDEX.
    static func parseForMembers(_ call: Call) throws(CommandError) -> (Self, FieldList) {
        var options = try FieldOptions(call.arguments, in: 2..<2, of: .writing)
        let members = try FieldList.amongOptions(of: call, .members) { index throws(CommandError) in
            let word = call.arguments[index]
            if word.isExpiryOption || word.isWord("KEEPTTL") {
                return try options.readAsRedis(call, at: index, of: .writing)
            }
            guard word.isWord("MNX") || word.isWord("MXX") else { throw .unknownArgument(at: index) }
            guard options.fieldCondition == .none else {
                throw .text("ERR Only one of MXX or MNX arguments can be specified")
            }
            options.fieldCondition = word.isWord("MNX") ? .isMissing : .isPresent
            return index + 1
        }
        return (options, members)
    }

    /// Reads the option at `index`, and returns the position after it.
    private mutating func readAsRedis(_ call: Call, at index: Int, of purpose: Purpose) throws(CommandError) -> Int {
        let word = call.arguments[index]
        let hasTime = word.isExpiryOption
        if hasTime || (purpose == .reading ? word.isWord("PERSIST") : word.isWord("KEEPTTL")) {
            guard case .unspecified = lifetime else {
                throw purpose == .reading
                    ? .text("ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified")
                    : .text("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified")
            }
        } else if purpose == .writing, word.isWord("FNX") || word.isWord("FXX") {
            guard fieldCondition == .none else { throw .text("ERR Only one of FXX or FNX arguments can be specified") }
        } else if purpose == .reading || !(word.isWord("NX") || word.isWord("XX")) {
            throw .unknownArgument(at: index)
        }
        if hasTime {
            guard let clause = ExpiryClause(call.arguments, wordAt: index) else {
                throw .text("ERR missing expire time")
            }
            _ = try clause.fieldTimeOfRedis(call)
        }
        let end = index + (hasTime ? 2 : 1)
        try read(call.arguments, in: index..<end, of: purpose)
        return end
    }
}

extension FieldOptions.Purpose {
    /// The number of arguments for each field.
    fileprivate var step: Int { self == .writing ? 2 : 1 }
}

/// The arguments of HEXPIRE, SEXPIRE or a variant.
struct FieldExpiryRequest {
    /// In Unix milliseconds.
    let time: Int64
    let condition: ExpiryCondition
    let fields: FieldList

    /// - Parameter kind: the meaning of the time argument.
    init(_ call: Call, _ kind: ExpiryClause.Kind, _ words: ElementWords = .fields) throws(CommandError) {
        let clause = ExpiryClause(kind, at: 2)
        if call.followsRedis88 || words.type == .set {
            try call.requireNothing(or: words.type)
            time = try clause.fieldTimeOfRedis(call)
            (condition, fields) = try Self.parseAsRedis(call, words)
            return
        }
        let wordIndex = try FieldList.wordIndex(in: call, from: 3)
        let earlier = try ExpiryCondition(call.arguments, in: 3..<wordIndex)
        fields = try FieldList(call, wordAt: wordIndex, takesOptions: true)
        condition = fields.laterOptions.isEmpty ? earlier : try ExpiryCondition(call.arguments, in: fields.laterOptions)
        time = try clause.time(call, least: 0)
    }

    private static func parseAsRedis(_ call: Call, _ words: ElementWords) throws(CommandError) -> (
        ExpiryCondition, FieldList
    ) {
        var condition: ExpiryCondition = []
        var fields: FieldList?
        var index = 3
        while index < call.arguments.count {
            guard call.arguments[index].isWord(words.keyword) else {
                guard let option = try? ExpiryCondition(call.arguments, in: index..<index + 1) else {
                    throw .unknownArgument(at: index)
                }
                condition.formUnion(option)
                index += 1
                continue
            }
            guard fields == nil else { throw words.repeated }
            guard index + 2 < call.arguments.count else { throw words.tooShort }
            let list = try FieldList(call, amongOptionsAt: index, invalidCount: words.countAfterTime)
            (fields, index) = (list, list.laterOptions.lowerBound)
        }
        guard let fields else { throw words.missing }
        guard condition.rawValue.nonzeroBitCount <= 1 else { throw .text("ERR Multiple condition flags specified") }
        return (condition, fields)
    }
}

extension ExpiryClause {
    /// Returns the expiry of a field in Unix milliseconds. Redis allows 46 bits for it.
    fileprivate func fieldTimeOfRedis(_ call: Call) throws(CommandError) -> Int64 {
        guard try call.integer(index) >= 0 else { throw .text("ERR invalid expire time, must be >= 0") }
        let expiry = try time(call, least: 0)
        guard expiry < 1 << 46 else { throw .invalidExpireTime }
        return expiry
    }
}

extension Bytes {
    fileprivate var isExpiryOption: Bool { isWord("EX") || isWord("PX") || isWord("EXAT") || isWord("PXAT") }
}
