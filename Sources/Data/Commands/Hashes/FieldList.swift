// Parses `FIELDS numfields field [field ...]`, the last arguments of HEXPIRE, HSETEX, HGETDEL and similar commands.

internal import ApusKeyspace
internal import ApusProtocol

/// The fields that a command names after the word FIELDS, or the members after MEMBERS.
struct FieldList {
    /// The position of the word FIELDS.
    let wordIndex: Int
    /// The positions of the fields.
    let positions: StrideTo<Int>
    let count: Int
    /// The positions of the options after the fields. Only Redis 8 allows them.
    let laterOptions: Range<Int>

    /// Returns the position of the word FIELDS, which is searched from argument `start` on.
    static func wordIndex(in call: Call, from start: Int) throws(CommandError) -> Int {
        // At least one argument must follow the word.
        for index in start..<call.arguments.count - 1 where call.arguments[index].isWord("FIELDS") { return index }
        throw mismatch
    }

    static let mismatch = CommandError.text(
        "ERR numfields should be greater than 0 and match the provided number of fields"
    )

    /// - Parameters:
    ///   - wordIndex: the required position of the word FIELDS.
    ///   - step: 2 if each field is followed by a value.
    ///   - takesOptions: whether the command has options, which Redis 8 also replicates after the fields.
    ///   - mismatch: the error for a `numfields` that differs from the number of fields.
    init(
        _ call: Call,
        wordAt wordIndex: Int,
        step: Int = 1,
        takesOptions: Bool = false,
        orThrow mismatch: CommandError = mismatch
    ) throws(CommandError) {
        guard call.arguments[wordIndex].isWord("FIELDS") else { throw .syntax }
        self.wordIndex = wordIndex
        let number = try call.integer(wordIndex + 1)
        let first = wordIndex + 2
        var end = call.arguments.count
        if takesOptions, number > 0, number <= Int64((end - first) / step), call.host.isReplaying {
            end = first + Int(number) * step
        }
        laterOptions = end..<call.arguments.count
        count = (end - first) / step
        guard number > 0, number == Int64(count), (end - first) % step == 0 else { throw mismatch }
        positions = stride(from: first, to: end, by: step)
    }

    /// Parses the fields as Redis 8.8 does for a command with options, which may also follow the fields.
    ///
    /// - Parameter invalidCount: the error for a `numfields` that is not a positive 32-bit integer.
    init(_ call: Call, amongOptionsAt wordIndex: Int, step: Int = 1, invalidCount: CommandError) throws(CommandError) {
        let first = wordIndex + 2
        guard first <= call.arguments.count else { throw .wrongArity }
        count = try call.integer(
            wordIndex + 1,
            in: 1...Int64(Int32.max),
            orThrow: invalidCount,
            otherwise: invalidCount
        )
        let end = first + count * step
        guard end <= call.arguments.count else { throw .text("ERR wrong number of arguments") }
        self.wordIndex = wordIndex
        (positions, laterOptions) = (stride(from: first, to: end, by: step), end..<call.arguments.count)
    }

    /// Parses the arguments of a command without options, such as HTTL.
    ///
    /// - Parameter mismatch: Valkey's error for a `numfields` that differs from the number of fields.
    static func afterKey(in call: Call, orThrow mismatch: CommandError = mismatch) throws(CommandError) -> FieldList {
        call.followsRedis88 ? try afterKey(in: call, .fields) : try FieldList(call, wordAt: 2, orThrow: mismatch)
    }

    /// The same, as Redis does it.
    static func afterKey(in call: Call, _ words: ElementWords) throws(CommandError) -> FieldList {
        try call.requireNothing(or: words.type)
        guard call.arguments[2].isWord(words.keyword) else { throw words.misplaced }
        guard let count = parseInteger(call.arguments[3]), count > 0 else { throw words.countAfterKey }
        guard count == call.arguments.count - 4 else { throw words.otherCount }
        return try FieldList(call, amongOptionsAt: 2, invalidCount: words.otherCount)
    }

    /// Parses the arguments after the key, which are the list and options in any order.
    ///
    /// - Parameter readOption: gets the position of an option, and returns the position after it.
    static func amongOptions(
        of call: Call,
        _ words: ElementWords,
        step: Int = 1,
        readOption: (Int) throws(CommandError) -> Int
    ) throws(CommandError) -> FieldList {
        var found: FieldList?
        var index = 2
        while index < call.arguments.count {
            guard call.arguments[index].isWord(words.keyword) else {
                index = try readOption(index)
                continue
            }
            guard found == nil else { throw words.repeated }
            let list = try FieldList(call, amongOptionsAt: index, step: step, invalidCount: words.countAmongOptions)
            (found, index) = (list, list.laterOptions.lowerBound)
        }
        guard let found else { throw words.missing }
        return found
    }
}

extension Call {
    /// Throws an error if the first key has another type. Redis checks this before the other arguments.
    func requireNothing(or wanted: ValueType) throws(CommandError) {
        guard type(of: key(1)) ?? wanted == wanted else { throw .wrongType }
    }
}
