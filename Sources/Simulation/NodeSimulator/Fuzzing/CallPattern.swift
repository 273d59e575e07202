// The syntax of a command, preprocessed so that the fuzzer can generate random calls quickly.

internal import ApusCommands

/// One argument of a command, and the words that random calls pass for it.
struct ArgumentPattern {
    enum Form {
        /// A keyword without a value.
        case keyword
        case alternatives([ArgumentPattern])
        case block([ArgumentPattern])
        /// A key. Most calls choose one of the `usual` keys, whose values have the type that the command expects.
        case key(usual: [[UInt8]])
        case payload
        case word(typical: [[UInt8]])
    }

    let form: Form
    let keyword: [UInt8]?
    let isOptional: Bool
    let isMultiple: Bool
    let repeatsKeyword: Bool
    /// Whether the value says how often the next argument is repeated, like `numkeys`.
    let isCount: Bool
    /// Whether there is one value for each of the keys before the argument, like the IDs of XREAD.
    let followsKeys: Bool

    /// - Parameter prefix: the text with which the usual keys begin.
    init(_ argument: CommandArgument, after previous: CommandArgument?, of command: Command, prefix: String) {
        keyword = argument.token.map { Array($0.utf8) }
        isOptional = argument.isOptional
        isMultiple = argument.isMultiple
        repeatsKeyword = argument.repeatsToken
        isCount = argument.name.hasPrefix("num")
        followsKeys = argument.name == "id" && previous?.kind == .key && previous?.isMultiple == true
        form =
            switch argument.kind {
            case .pureToken: .keyword
            case .oneof: .alternatives(Self.patterns(argument.arguments, of: command, prefix: prefix))
            case .block: .block(Self.patterns(argument.arguments, of: command, prefix: prefix))
            case .key: .key(usual: Words.keys(of: command.group).map { Array((prefix + $0).utf8) })
            case _ where argument.name == "serialized-value": .payload
            default: .word(typical: Words.typical(argument, of: command))
            }
    }

    static func patterns(_ arguments: [CommandArgument], of command: Command, prefix: String) -> [ArgumentPattern] {
        arguments.indices.map { index in
            ArgumentPattern(
                arguments[index],
                after: index > 0 ? arguments[index - 1] : nil,
                of: command,
                prefix: prefix
            )
        }
    }
}

/// The name and the arguments of a command.
struct CallPattern {
    /// One word, or two for a subcommand.
    let name: [[UInt8]]
    let arguments: [ArgumentPattern]
    /// Whether the command is called rarely, because it concerns a whole database or only prints help.
    let isRare: Bool
    let isRestore: Bool

    init(_ command: Command, prefix: String) {
        name = command.name.split(separator: "|").map { Array($0.utf8) }
        arguments = ArgumentPattern.patterns(command.documentedArguments, of: command, prefix: prefix)
        isRare =
            ["flushall", "flushdb", "swapdb", "keys", "dbsize"].contains(command.name)
            || command.name.hasSuffix("|help")
        isRestore = command.name.hasPrefix("restore")
    }
}
