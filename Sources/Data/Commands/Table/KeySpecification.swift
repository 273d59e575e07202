// Describes which arguments of a command are keys, and how the command uses them.

public import ApusProtocol

/// One group of keys of a command, as COMMAND INFO describes it.
public struct KeySpecification: Sendable {
    public enum Begin: Sendable {
        case index(Int)
        /// After a keyword, which is searched from this position on. A negative position counts from the end, and the
        /// search then goes backwards.
        case keyword(String, from: Int)
        /// The position depends on the other arguments.
        case unknown
    }

    public enum Find: Sendable {
        /// Every `step`th argument up to `last`, which counts from the first key, or from the end of the arguments if
        /// it is negative. If `last` is -1 and `limit` is greater than 1, only the first `1/limit` of the remaining
        /// arguments.
        case range(last: Int, step: Int, limit: Int)
        /// As many keys as the argument at offset `at` states. `at` and `first` count from the position that `Begin`
        /// finds.
        case count(at: Int, first: Int, step: Int)
        case unknown
    }

    public struct Access: OptionSet, Sendable {
        public let rawValue: UInt16
        public init(rawValue: UInt16) { self.rawValue = rawValue }

        public static let readOnly = Access(rawValue: 1 << 0)
        public static let readWrite = Access(rawValue: 1 << 1)
        public static let overwrite = Access(rawValue: 1 << 2)
        public static let remove = Access(rawValue: 1 << 3)
        public static let access = Access(rawValue: 1 << 4)
        public static let update = Access(rawValue: 1 << 5)
        public static let insert = Access(rawValue: 1 << 6)
        public static let delete = Access(rawValue: 1 << 7)
        public static let notKey = Access(rawValue: 1 << 8)
        public static let incomplete = Access(rawValue: 1 << 9)
        public static let variableFlags = Access(rawValue: 1 << 10)

        static let names: [(Access, String)] = [
            (.readOnly, "RO"), (.readWrite, "RW"), (.overwrite, "OW"), (.remove, "RM"), (.access, "access"),
            (.update, "update"), (.insert, "insert"), (.delete, "delete"), (.notKey, "not_key"),
            (.incomplete, "incomplete"), (.variableFlags, "variable_flags"),
        ]
        public var names: [String] { Self.names.filter { contains($0.0) }.map(\.1) }
    }

    public let begin: Begin
    public let find: Find
    /// The access flags of the keys in COMMAND INFO.
    public let access: Access
    /// Returns the access of one call, if `access` has `variableFlags`.
    private let accessOfCall: (@Sendable (Arguments) -> Access)?
    /// Returns the positions of the keys of one call, if `begin` and `find` cannot describe them completely.
    private let positionsOfCall: (@Sendable (Arguments) -> [Int])?

    public init(
        begin: Begin,
        find: Find,
        access: Access,
        ofCall: (@Sendable (Arguments) -> Access)? = nil,
        positions: (@Sendable (Arguments) -> [Int])? = nil
    ) {
        self.begin = begin
        self.find = find
        self.access = access
        accessOfCall = ofCall
        positionsOfCall = positions
    }

    /// - Parameters:
    ///   - ofCall: the access of a call with these arguments, if it can be less than `access`.
    ///   - positions: the positions of the key in such a call, if it is not always at `index`.
    public static func one(
        at index: Int,
        _ access: Access,
        ofCall: (@Sendable (Arguments) -> Access)? = nil,
        positions: (@Sendable (Arguments) -> [Int])? = nil
    ) -> Self {
        let find = Find.range(last: 0, step: 1, limit: 0)
        return Self(begin: .index(index), find: find, access: access, ofCall: ofCall, positions: positions)
    }
    public static func range(from first: Int, through last: Int, _ access: Access) -> Self {
        Self(begin: .index(first), find: .range(last: last - first, step: 1, limit: 0), access: access)
    }
    /// Every `step`th argument from `index` to the end.
    public static func all(from index: Int, step: Int = 1, _ access: Access) -> Self {
        Self(begin: .index(index), find: .range(last: -1, step: step, limit: 0), access: access)
    }
    /// All arguments from `index` to the last but one. The last is a timeout.
    public static func allButLast(from index: Int, _ access: Access) -> Self {
        Self(begin: .index(index), find: .range(last: -2, step: 1, limit: 0), access: access)
    }
    /// As many keys as the number at `index` states, directly after it.
    public static func counted(at index: Int, step: Int = 1, _ access: Access) -> Self {
        Self(begin: .index(index), find: .count(at: 0, first: 1, step: step), access: access)
    }

    /// Keys that cannot be described by position, or that are not among the arguments.
    public static func unknown(_ access: Access, positions: @escaping @Sendable (Arguments) -> [Int] = { _ in [] })
        -> Self
    {
        Self(begin: .unknown, find: .unknown, access: access, positions: positions)
    }

    /// How a call with `arguments` uses the keys.
    public func access(in arguments: Arguments) -> Access { accessOfCall?(arguments) ?? access }

    /// The positions of the keys in `arguments`; empty if none can be found.
    public func positions(in arguments: Arguments) -> [Int] {
        if let positionsOfCall { return positionsOfCall(arguments) }
        guard let start = start(in: arguments) else { return [] }
        switch find {
        case .range(let last, let step, let limit):
            var end = last >= 0 ? start + last : arguments.count + last
            if last == -1, limit > 1 { end = start + (arguments.count - start) / limit - 1 }
            guard start < arguments.count, end < arguments.count else { return [] }
            return Array(stride(from: start, through: end, by: step))
        case .count(let index, let first, let step):
            let place = start + index
            guard place < arguments.count, let count = parseInteger(arguments[place]), count > 0,
                count <= Int64(arguments.count),
                start + first + (Int(count) - 1) * step < arguments.count
            else { return [] }
            return (0..<Int(count)).map { start + first + $0 * step }
        case .unknown: return []
        }
    }

    private func start(in arguments: Arguments) -> Int? {
        switch begin {
        case .index(let index): return index < arguments.count ? index : nil
        case .keyword(let word, let from):
            let indices =
                from >= 0
                ? Array(stride(from: from, to: arguments.count, by: 1))
                : Array(stride(from: arguments.count + from, to: 0, by: -1))
            return indices.first { $0 < arguments.count && arguments[$0].isWord(word) }.map { $0 + 1 }
        case .unknown: return nil
        }
    }
}

/// Evenly spaced keys. This describes the keys of most commands completely.
public struct KeyRange: Sendable, Equatable {
    /// The position of the first key, or 0 if no key has a fixed position.
    public let first: Int
    /// The position of the last key. A negative number counts from the end of the arguments.
    public let last: Int
    public let step: Int
    /// Whether the range contains all keys. If not, the key specifications must be evaluated.
    public let isComplete: Bool

    /// Whether there is exactly one key, at a fixed position, and only its partition is needed.
    public let isSingle: Bool

    public static let none = KeyRange(first: 0, last: 0, step: 0, isComplete: true)

    init(first: Int, last: Int, step: Int, isComplete: Bool, locksMore: Bool = false) {
        self.first = first
        self.last = last
        self.step = step
        self.isComplete = isComplete
        isSingle = isComplete && first > 0 && first == last && !locksMore
    }

    /// Joins adjacent ranges with fixed positions, as Redis does for "first key", "last key" and "step" in COMMAND
    /// INFO.
    ///
    /// - Parameter locksMore: whether the command needs other partitions than those of its keys.
    init(of specifications: [KeySpecification], locksMore: Bool = false) {
        var rows: [(first: Int, last: Int, step: Int)] = []
        var isComplete = true
        for specification in specifications {
            guard case .index(let first) = specification.begin,
                case .range(let last, let step, let limit) = specification.find, limit <= 1
            else {
                isComplete = false
                continue
            }
            rows.append((first, last >= 0 ? first + last : last, step))
        }
        guard let head = rows.first else {
            self = KeyRange(first: 0, last: 0, step: 0, isComplete: isComplete)
            return
        }
        var joined = head
        for row in rows.dropFirst() {
            if row.first == joined.last + 1, row.step == joined.step {
                joined.last = row.last
            } else {
                isComplete = false
            }
        }
        self = KeyRange(
            first: joined.first,
            last: joined.last,
            step: joined.step,
            isComplete: isComplete,
            locksMore: locksMore
        )
    }
}

extension Command {
    /// Calls `visit` with the position of every key among the arguments. Shard channels count as keys here.
    @inlinable
    public func forEachKey(in arguments: Arguments, _ visit: (Int) -> Void) {
        guard keyRange.isComplete else { return allKeyPositions(in: arguments).forEach(visit) }
        guard keyRange.first > 0 else { return }
        let last = keyRange.last >= 0 ? keyRange.last : arguments.count + keyRange.last
        var index = keyRange.first
        while index <= last, index < arguments.count {
            visit(index)
            index += keyRange.step
        }
    }

    /// Calls `visit` with the position and the database of every key. The key of MOVE is visited for both databases.
    public func forEachKey(in arguments: Arguments, selected: Int, databaseCount: Int, _ visit: (Int, Int) -> Void) {
        guard usesOtherDatabases else { return forEachKey(in: arguments) { visit($0, selected) } }
        let isMove = traits.contains(.hasDatabaseAfterKey)
        let place = isMove ? 2 : (0..<arguments.count).dropFirst(4).last { arguments[$0 - 1].isWord("DB") }
        let number = place.flatMap { parseInteger(arguments[$0]) } ?? -1
        visit(1, selected)
        visit(isMove ? 1 : 2, number >= 0 && number < databaseCount ? Int(number) : selected)
    }

    /// Calls `visit` with the position of every key that a writing call may change.
    public func forEachChangedKey(in arguments: Arguments, _ visit: (Int) -> Void) {
        let changed = keys.filter { !$0.access.contains(.notKey) && !$0.access(in: arguments).contains(.readOnly) }
        // XREADGROUP changes its keys, although its specification says that it only reads them.
        guard !changed.isEmpty else { return forEachKey(in: arguments, visit) }
        for specification in changed { specification.positions(in: arguments).forEach(visit) }
    }

    /// The positions of all keys, according to the key specifications.
    public func allKeyPositions(in arguments: Arguments) -> [Int] {
        keys.filter { !$0.access.contains(.notKey) }.flatMap { $0.positions(in: arguments) }
    }
}
