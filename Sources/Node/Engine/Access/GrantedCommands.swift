// The commands that a session may run with any arguments, so that their calls need no further check.

internal import ApusCommands

/// It learns a command at its first call, and must be replaced when the rights of the session change.
struct GrantedCommands {
    /// False if no command can be granted, because the rights depend on keys or databases.
    let isPossible: Bool
    /// One bit for each `Command.index`.
    private var words: [UInt64] = []

    init(isPossible: Bool = false) { self.isPossible = isPossible }

    @inline(__always)
    func contains(_ command: Command) -> Bool {
        command.index >> 6 < words.count && words[command.index >> 6] >> UInt64(command.index & 63) & 1 != 0
    }

    mutating func insert(_ command: Command) {
        assert(isPossible)
        while words.count <= command.index >> 6 { words.append(0) }
        words[command.index >> 6] |= 1 << UInt64(command.index & 63)
    }
}
