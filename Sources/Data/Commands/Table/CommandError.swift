// The errors that a command can throw, and their texts, which follow Redis and Valkey.

public import ApusProtocol

/// The reason why a command was refused. Throwing it allocates nothing.
public enum CommandError: Error {
    case syntax
    case wrongType
    case notAnInteger
    case notAFloat
    case minimumOrMaximumNotAFloat
    case incrementOverflows
    case incrementIsNotFinite
    case decrementOverflows
    case stringTooLong
    case offsetOutOfRange
    case valueOutOfRange
    case valueMustBePositive
    case bitOffsetNotAnInteger
    case bitValueNotAnInteger
    case noSuchKey
    case sameObject
    case databaseOutOfRange
    case notA32BitInteger
    /// An expiry that is below the command's minimum, or that overflows as a time in milliseconds.
    case invalidExpireTime
    case wrongArity
    /// The command combines keys, but its call names none.
    case noInputKey
    /// The string begins like a HyperLogLog, but is invalid.
    case corruptedHyperLogLog
    /// The position is outside the area that a geohash score can represent.
    case invalidPosition(longitude: Double, latitude: Double)
    /// The member at this position of the call is not in the sorted set.
    case noSuchMember(at: Int)
    /// The word at this position is not an option of the command.
    case unsupportedOption(at: Int)
    /// The word at this position is not an option of a command about hash fields, in the words of Redis 8.
    case unknownArgument(at: Int)
    /// The word at this position is not an option of the command. The text of this error names the command.
    case unrecognizedOption(at: Int)
    case invalidStreamID
    /// The stream at one argument does not have the group named at another.
    case noSuchGroup(at: Int, ofKeyAt: Int)
    /// The key or the group does not exist.
    case noSuchKeyOrGroup(keyAt: Int, groupAt: Int)
    /// The arguments of a subcommand that checks them itself are invalid.
    case subcommandSyntax
    case outOfMemory
    /// Not sent to the client: the command takes long, and must run again on a thread of its own
    /// (`Call.prepareToVisit`).
    case takesLong
    /// A fixed text that begins with its error code, for errors without a case of their own.
    case text(StaticString)

    /// The error reply without its leading minus sign. Nil for `takesLong`, and if the text contains the command's name
    /// or one of its arguments.
    public var message: StaticString? {
        switch self {
        case .syntax: "ERR syntax error"
        case .wrongType: "WRONGTYPE Operation against a key holding the wrong kind of value"
        case .notAnInteger: "ERR value is not an integer or out of range"
        case .notAFloat: "ERR value is not a valid float"
        case .minimumOrMaximumNotAFloat: "ERR min or max is not a float"
        case .incrementOverflows: "ERR increment or decrement would overflow"
        case .incrementIsNotFinite: "ERR increment would produce NaN or Infinity"
        case .decrementOverflows: "ERR decrement would overflow"
        case .stringTooLong: "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
        case .offsetOutOfRange: "ERR offset is out of range"
        case .valueOutOfRange: "ERR value is out of range"
        case .valueMustBePositive: "ERR value is out of range, must be positive"
        case .bitOffsetNotAnInteger: "ERR bit offset is not an integer or out of range"
        case .bitValueNotAnInteger: "ERR bit is not an integer or out of range"
        case .noSuchKey: "ERR no such key"
        case .sameObject: "ERR source and destination objects are the same"
        case .databaseOutOfRange: "ERR DB index is out of range"
        case .notA32BitInteger: "ERR value is out of range, value must between -2147483648 and 2147483647"
        case .invalidExpireTime, .wrongArity, .noInputKey, .invalidPosition, .noSuchMember, .unsupportedOption,
            .unknownArgument, .unrecognizedOption, .noSuchGroup, .noSuchKeyOrGroup, .subcommandSyntax, .takesLong:
            nil
        case .invalidStreamID: "ERR Invalid stream ID specified as stream command argument"
        case .outOfMemory: "OOM command not allowed when used memory > 'maxmemory'."
        case .corruptedHyperLogLog: "INVALIDOBJ Corrupted HLL object detected"
        case .text(let text): text
        }
    }
}

extension ReplyBuffer {
    /// Writes `error` as the reply to `command`, which was called with `arguments`.
    public func error(_ error: CommandError, of command: Command, with arguments: Arguments) {
        if let message = error.message { return self.error(message) }
        switch error {
        case .invalidExpireTime: self.error("ERR invalid expire time in '\(command.name)' command")
        case .noInputKey: self.error("ERR at least 1 input key is needed for '\(command.name)' command")
        case .invalidPosition(let longitude, let latitude):
            let numbers = [longitude, latitude].map { withFixedText($0, digitsAfterPoint: 6) { $0.text } }
            self.error("ERR invalid longitude,latitude pair \(numbers[0]),\(numbers[1])")
        case .noSuchMember(let index): self.error("ERR member ", quoting: arguments[index], " does not exist")
        case .unsupportedOption(let index): self.error("ERR Unsupported option ", quoting: arguments[index])
        case .unknownArgument(let index):
            // Redis formats the word as a C string.
            let word = Array(arguments[index].array.prefix { $0 != 0 })
            word.withBytes { self.error("ERR unknown argument: ", quoting: $0) }
        case .unrecognizedOption(let index):
            self.error("ERR Unrecognized \(command.name.uppercased()) option '", quoting: arguments[index], "'")
        case .noSuchGroup(let group, let key):
            self.error(
                "NOGROUP No such consumer group '",
                quoting: arguments[group],
                "' for key name '",
                quoting: arguments[key],
                "'"
            )
        case .noSuchKeyOrGroup(let key, let group):
            self.error(
                "NOGROUP No such key '",
                quoting: arguments[key],
                "' or consumer group '",
                quoting: arguments[group],
                command.name == "xreadgroup" ? "' in XREADGROUP with GROUP option" : "'"
            )
        case .subcommandSyntax:
            self.error(
                "ERR unknown subcommand or wrong number of arguments for '",
                quoting: arguments[1],
                "'. Try \(command.containerName.uppercased()) HELP."
            )
        default: self.error("ERR wrong number of arguments for '\(command.name)' command")
        }
    }
}
