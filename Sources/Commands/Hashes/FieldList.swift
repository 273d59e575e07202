// Parses `FIELDS numfields field [field ...]`, the last arguments of HEXPIRE, HSETEX, HGETDEL and similar commands.

internal import ApusProtocol

/// The fields that a command names after the word FIELDS.
struct FieldList {
    /// The position of the word FIELDS.
    let wordIndex: Int
    /// The positions of the fields.
    let positions: StrideTo<Int>
    let count: Int
    /// The positions of the options after the fields. Only a primary or a file of Redis 8 may have them.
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
}
