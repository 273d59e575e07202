// Finds the command of a request, usually with one probe of a hash table.

public import ApusPersistence
public import ApusProtocol
internal import Synchronization

/// All commands that a server knows, by name.
///
/// Memory: owns the hash table, which only `init` writes. Thread: any.
@safe
public final class CommandTable: @unchecked Sendable {
    /// All commands and subcommands, ordered by name. Hidden subcommands are left out, and share the index of their
    /// parent command.
    public let all: [Command]
    /// The size of an array that has an element for each `Command.index` of this table.
    public let indexCount: Int
    /// The top-level commands by the names that clients use.
    public let named: [String: Command]
    /// The present names of the commands whose original name another command has taken, by that name in upper case.
    /// Nil if there are none.
    public let substitutes: [String: String]?
    /// The boxed types of values that the commands store.
    public let valueTypes: [any StoredValue.Type]
    /// The modules of Redis that the features replace.
    public let modules: [Feature.Module]
    public let stateTypes: [any FeatureState.Type]
    /// An empty slot, and then one for each name.
    private let slots: UnsafeMutablePointer<Slot>
    /// The hash table of the slots' numbers. It is mostly empty, so that few names collide.
    private let places: UnsafeMutablePointer<UInt32>
    private let mask: Int
    /// The lowercase names that are not exact, by their place.
    private let spellings: [Int: [UInt8]]

    /// A command and its name. It holds the name as two 64-bit words and a length, so that a comparison is quick.
    @safe
    private struct Slot {
        var name = FoldedName()
        /// Kept alive by `all`.
        var command: Unmanaged<Command>?
        /// Whether the folded name identifies the command without a comparison of all letters.
        var isExact = false
        /// The name for the fast path of `find`. It equals `name` if `isExact` is true and the command has no
        /// subcommands; otherwise it matches no request.
        var plainName = FoldedName.none

        var isPlain: Bool { plainName == name }
    }

    /// The number for the next command. It holds in the whole process, because several nodes can share a command.
    private static let nextIndex = Mutex(0)

    /// - Parameter renamings: the `rename-command` lines in their order. An empty new name removes the command.
    public init(families: [[Command]], features: [Feature] = [], renamings: [(old: String, new: String)] = []) {
        let declared = (families + features.map(\.commands)).joined().sorted { $0.name < $1.name }
        var named = [String: Command](minimumCapacity: declared.count)
        for command in declared { named[command.name] = command }
        for (old, new) in renamings {
            let command = named.removeValue(forKey: old)
            if !new.isEmpty { named[new] = command }
        }
        all = declared.flatMap { [$0] + $0.shownSubcommands.sorted { $0.name < $1.name } }
        indexCount = Self.number(all)
        valueTypes = features.flatMap { $0.valueTypes }
        modules = features.compactMap(\.module)
        stateTypes = features.compactMap { $0.state }

        var capacity = 64
        while capacity < named.count * 16 { capacity *= 2 }
        unsafe places = .allocate(capacity: capacity)
        unsafe places.initialize(repeating: 0, count: capacity)
        unsafe slots = .allocate(capacity: named.count + 1)
        unsafe slots.initialize(repeating: Slot(), count: named.count + 1)
        self.named = named
        let taken = named.filter { $0.key != $0.value.name && named[$0.value.name] != nil }
        substitutes = taken.isEmpty ? nil : Dictionary(taken.map { ($1.name.uppercased(), $0) }) { $1 }
        mask = capacity - 1
        var spellings: [Int: [UInt8]] = [:]
        for (number, (name, command)) in zip(1..., named) {
            let spelling = name.utf8.map(ApusCommands.folded)
            let folded = spelling.withBytes { FoldedName($0) }
            let isExact = spelling.count <= 16 && spelling.allSatisfy { $0 &- 0x61 < 26 }
            var index = folded.place & mask
            while unsafe places[index] != 0 { index = (index + 1) & mask }
            unsafe places[index] = UInt32(number)
            unsafe slots[number] = Slot(
                name: folded,
                command: Unmanaged.passUnretained(command),
                isExact: isExact,
                plainName: isExact && command.subcommands.isEmpty ? folded : .none
            )
            if !isExact { spellings[index] = spelling }
        }
        self.spellings = spellings
    }

    deinit {
        unsafe places.deallocate()
        unsafe slots.deallocate()
    }

    @inline(__always)
    private func slot(at place: Int) -> UnsafeMutablePointer<Slot> { unsafe slots + Int(places[place & mask]) }

    /// Numbers the commands that no table has had yet. Returns the highest number of `commands`, plus one.
    private static func number(_ commands: [Command]) -> Int {
        nextIndex.withLock { next in
            for command in commands where command.index < 0 {
                command.index = next
                for subcommand in command.subcommands where subcommand.isHidden { subcommand.index = next }
                next += 1
            }
            return commands.reduce(0) { max($0, $1.index + 1) }
        }
    }

    /// The ACL categories. Takes O(*n*).
    public var categories: [String] { Command.categories(of: all) }

    /// The names that are not in their first place, and so take longer to find.
    package var displacedNames: [String] {
        named.keys.filter { name in
            let folded = Array(name.utf8).withBytes { FoldedName($0) }
            return unsafe slot(at: folded.place).pointee.name != folded
        }
    }

    /// Returns the command of a request, or its subcommand if the second word names one. Ignores case.
    public func command(for arguments: Arguments) -> Command? {
        unsafe find(arguments)?.takeUnretainedValue()
    }

    /// Like `command(for:)`, but faster: the command is not retained, since it lives as long as the table.
    @unsafe @inline(__always)
    public func find(_ arguments: Arguments) -> Unmanaged<Command>? {
        // The first place is nearly always the right one.
        let folded = FoldedName(arguments[0])
        let slot = unsafe slot(at: folded.place)
        if unsafe slot.pointee.plainName == folded { return unsafe slot.pointee.command }
        return unsafe findOnSlowPath(arguments)
    }

    @inline(never)
    @unsafe
    private func findOnSlowPath(_ arguments: Arguments) -> Unmanaged<Command>? {
        let name = arguments[0]
        let folded = FoldedName(name)
        var index = folded.place & mask
        while case let slot = unsafe slot(at: index).pointee, let command = unsafe slot.command {
            if slot.name == folded, slot.isExact || isSpelled(name, asAt: index) {
                guard !slot.isPlain, arguments.count > 1 else { return unsafe command }
                return unsafe subcommand(of: command, arguments[1])
            }
            index = (index &+ 1) & mask
        }
        return nil
    }

    /// Returns the subcommand with this name, or the container if there is none.
    @unsafe
    private func subcommand(of container: Unmanaged<Command>, _ name: Bytes) -> Unmanaged<Command> {
        let subcommands = unsafe container.takeUnretainedValue().subcommands
        return unsafe subcommands.first { name.isWord($0.ownName) }.map { unsafe .passUnretained($0) } ?? container
    }

    /// Compares names that `FoldedName` does not identify: names longer than 16 bytes, or with characters other than
    /// letters.
    private func isSpelled(_ name: Bytes, asAt place: Int) -> Bool {
        guard let spelling = spellings[place], spelling.count == name.count else { return false }
        return spelling.indices.allSatisfy { spelling[$0] == folded(name[$0]) }
    }

    /// Returns the command or subcommand whose original lowercase name is `name`, ignoring `rename-command`.
    public func command(declaredAs name: String) -> Command? { all.first { $0.name == name } }

    /// Returns the command for a request from the append-only file or the replication stream. The server records some
    /// changes under the original name of a command, even if `rename-command` has removed this name.
    public func command(recordedAs arguments: Arguments) -> Command? {
        if let command = command(for: arguments) { return command }
        guard let command = command(declaredAs: arguments[0].text.lowercased()) else { return nil }
        return command.subcommands.first { arguments.count > 1 && arguments[1].isWord($0.ownName) } ?? command
    }

    /// Returns the command with this lowercase name, as in COMMAND INFO: `get` or `config|get`.
    public func command(spelled name: String) -> Command? {
        named[name] ?? all.first { $0.name == name && name.contains("|") }
    }
}

/// A command's name in a form that is quick to compare: its length, and up to eight bytes from each end in lower case.
private struct FoldedName: Equatable {
    var head: UInt64 = 0
    var tail: UInt64 = 0
    var count = 0

    /// A value that equals no request's name.
    static var none: FoldedName {
        var name = FoldedName()
        name.count = -1
        return name
    }

    init() {}

    @inline(__always)
    init(_ name: Bytes) {
        count = name.count
        // Setting this bit turns an uppercase letter into the lowercase one. It also makes some other characters equal,
        // but never two different letters, so names that consist of letters are compared exactly.
        let fold: UInt64 = 0x2020_2020_2020_2020
        if count >= 8 {
            head = name.word64(at: 0) | fold
            tail = name.word64(at: count &- 8) | fold
        } else if count >= 4 {
            head = UInt64(name.word32(at: 0)) | fold
            tail = UInt64(name.word32(at: count &- 4)) | fold
        } else if count >= 2 {
            head = UInt64(name.word16(at: 0)) | fold
            tail = UInt64(name.word16(at: count &- 2)) | fold
        } else if count == 1 {
            head = UInt64(name[0]) | fold
        }
    }

    /// The hash of the name. The odd multiplier is chosen so that the names of the commands rarely collide.
    @inline(__always)
    var place: Int {
        let mixed = (head ^ (tail << 7 &+ UInt64(truncatingIfNeeded: count))) &* 0x7C12_4BBE_E6FB_C82D
        return Int(truncatingIfNeeded: mixed >> 40)
    }
}

/// Returns the lowercase form of an ASCII letter, and any other byte as it is.
@inline(__always)
public func folded(_ byte: UInt8) -> UInt8 { byte &- 0x41 < 26 ? byte | 0x20 : byte }

extension Bytes {
    /// Whether these bytes are `word`, ignoring case.
    @_disfavoredOverload
    public func isWord(_ word: some StringProtocol) -> Bool {
        guard count == word.utf8.count else { return false }
        var index = 0
        for byte in word.utf8 {
            guard folded(self[index]) == folded(byte) else { return false }
            index += 1
        }
        return true
    }

    /// Whether these bytes are `word`, ignoring case. This overload for literals is fast for parsing options, because
    /// the inlined comparison of the lengths rules out most words.
    @inline(__always)
    public func isWord(_ word: StaticString) -> Bool { count == word.utf8CodeUnitCount && isWordOfSameLength(word) }

    private func isWordOfSameLength(_ word: StaticString) -> Bool {
        for index in 0..<count {
            guard unsafe folded(self[index]) == folded(word.utf8Start[index]) else { return false }
        }
        return true
    }
}
