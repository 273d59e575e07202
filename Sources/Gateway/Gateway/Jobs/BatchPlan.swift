// The commands of a `Batch`, cut into parts that each go to one shard.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

struct BatchPlan {
    /// A key of a command with several keys.
    struct Key {
        /// Its place among the keys of the command.
        let number: Int
        let slot: Int
    }

    struct Operation {
        /// Kept alive by the command table.
        @safe unowned(unsafe) let command: Command
        /// The whole request in `requests`.
        let request: Range<Int>
        let isSplittable: Bool
        /// Whether it may be part of a `ReadRound`. If it has several parts, it must.
        var isStrictRead = false
    }

    struct Part {
        enum State {
            case unsent, sent
            /// The reply is in the stream of this lane. Its place counts the bytes that the stream has discarded.
            case answered(lane: Int, Range<Int>)
            /// The index of the reply that a `CrossShardJob` has given to the whole command.
            case ranAcrossShards(Int)
            /// The index of the `Batch`'s error.
            case failed(Int)
        }

        let operation: Int
        /// The request in `requests`.
        let request: Range<Int>
        let slot: Int
        /// The keys in `keys`; empty for a command with at most one key.
        var keys = 0..<0
        let writes: Bool
        /// Whether the command has other parts.
        var isPiece = false
        /// The replies that come before the one that counts, such as the QUEUED of a transaction.
        var leadingReplyCount = 0
        var state = State.unsent
        /// The next part on the same stream.
        var next = -1
    }

    /// Whether the commands keep their order, whatever their keys.
    var isStrict = true
    /// The selected database.
    var database = 0
    /// Whether the selected database is a cache, and no MULTI of the batch leaves it.
    var isCache = false
    var placement = Placement.spread
    /// Whether the selected database is a single-shard database, so that no command waits for an earlier command.
    var leavesWhole = false
    /// The MULTIs of a pipeline, by the indices of their operations.
    private(set) var transactions: [Int: QueuedTransaction] = [:]
    private(set) var operations: [Operation] = []
    /// In the order of their commands.
    var parts: [Part] = []
    private(set) var keys: [Key] = []
    private let requests = ReplyBuffer(capacity: 1024)
    private var splitter = KeySplitter<Key>()

    var commandCount: Int { operations.count }

    func bytes(of part: Part) -> Bytes { requests.unsent[part.request] }
    func slots(of part: Part) -> some Collection<Int> { keys[part.keys].lazy.map(\.slot) }
    func hasOneSlot(_ part: Part) -> Bool { part.keys.isEmpty || slots(of: part).allSatisfy { $0 == part.slot } }

    func part(_ index: Int, hasSlot isChosen: (Int) -> Bool) -> Bool {
        isChosen(parts[index].slot) || slots(of: parts[index]).contains(where: isChosen)
    }

    /// Whether a write may leave before the earlier reads of its slot are answered. A lost read then cannot be repeated.
    var overtakesReads: Bool { leavesWhole || isCache && !isStrict }

    /// Whether a part keeps its place among all others even without the strict order, because it may use any key or
    /// another database.
    func isBarrier(_ part: Part) -> Bool {
        let command = operations[part.operation].command
        return command.flags.contains(.runsScript) || isCache && !command.staysInDatabase
    }

    /// Whether a part gets an error at once if its shard is down.
    func failsFast(_ part: Part) -> Bool { isCache && operations[part.operation].command.staysInDatabase }

    func isStrictRead(_ index: Int) -> Bool { operations[parts[index].operation].isStrictRead }

    /// - Parameter first: the first part of a command.
    @inline(__always)
    func partsOfCommand(from first: Int) -> Range<Int> {
        var end = first + 1
        while end < parts.count, parts[end].operation == parts[first].operation { end += 1 }
        return first..<end
    }

    /// Returns the parts of the strict reads from `first` on, if they have several owners.
    func readsOfSeveralShards(from first: Int, commandLimit: Int, _ map: SlotMap) -> Range<Int>? {
        let owner = map.owner(of: parts[first].slot)
        var (end, spans) = (first, false)
        while end < parts.count, isStrictRead(end), parts[end].operation - parts[first].operation < commandLimit {
            spans = spans || map.owner(of: parts[end].slot) != owner
            end += 1
        }
        return spans ? first..<end : nil
    }

    mutating func removeAll() {
        let keepsCapacity = keys.capacity <= 4096 && parts.capacity <= 4096
        operations.removeAll(keepingCapacity: keepsCapacity)
        if !transactions.isEmpty { transactions = [:] }
        parts.removeAll(keepingCapacity: keepsCapacity)
        keys.removeAll(keepingCapacity: keepsCapacity)
        requests.clear(keeping: 32 << 10)
    }

    // MARK: Adding

    /// - Parameter isSplittable: whether each shard may run the command for its own keys.
    mutating func add(_ request: ParsedRequest, isSplittable: Bool, _ gateway: Gateway) {
        let (command, arguments) = (request.command, request.arguments)
        let (range, writes) = (append(request.bytes), command.mayChangeAnything)
        let isStrictRead = isStrict && !leavesWhole && command.isPlainRead
        if command.keyRange.isSingle {
            let slot = placement.slot(
                of: arguments[command.keyRange.first],
                in: command.flags.contains(.pubsub) ? 0 : database
            )
            parts.append(Part(operation: operations.count, request: range, slot: slot, writes: writes))
            return operations.append(
                Operation(command: command, request: range, isSplittable: false, isStrictRead: isStrictRead)
            )
        }
        let (start, topology) = (keys.count, gateway.topology)
        topology.placement.forEachSlot(of: command, arguments, in: database) {
            keys.append(Key(number: keys.count - start, slot: $0))
        }
        let slot =
            start < keys.count
            ? keys[start].slot
            : gateway.homeSlot(for: ShardAccess(gateway.executor).flags(of: command, arguments), in: database)
        parts.append(
            Part(operation: operations.count, request: range, slot: slot, keys: start..<keys.count, writes: writes)
        )
        operations.append(
            Operation(
                command: command,
                request: range,
                isSplittable: isSplittable,
                isStrictRead: isStrictRead && start < keys.count
            )
        )
        if isSplittable {
            split(parts.count - 1, arguments, topology.map, isolating: nil)
        }
    }

    /// Adds requests that count as one command, and whose last reply is the result.
    mutating func add(_ bytes: Bytes, count: Int = 1, as command: Command, slots: [Int], writes: Bool) {
        let (range, start) = (append(bytes), keys.count)
        keys += slots.enumerated().map { Key(number: $0, slot: $1) }
        var part = Part(operation: operations.count, request: range, slot: slots[0], writes: writes)
        part.keys = start..<keys.count
        part.leadingReplyCount = count - 1
        parts.append(part)
        operations.append(Operation(command: command, request: range, isSplittable: false))
    }

    /// Adds a MULTI whose client waits for the replies of all its requests.
    mutating func add(_ transaction: Transaction, _ bytes: Bytes, in slot: Int) {
        isCache = isCache && transaction.staysInDatabase
        transactions[operations.count] = QueuedTransaction(transaction)
        let writes = transaction.queued.contains { $0.command.mayChangeAnything }
        add(bytes, count: transaction.queued.count + 2, as: TransactionCommands.exec, slots: [slot], writes: writes)
    }

    private func append(_ bytes: Bytes) -> Range<Int> {
        let start = requests.mark
        requests.append(bytes)
        return start..<requests.mark
    }

    // MARK: Splitting

    /// Returns a copy of the arguments of a part's whole command.
    func arguments(of part: Part) -> OwnedArguments {
        let (batch, limits) = (RequestBatch(), RequestLimits(bulkByteCount: .max))
        var partial = PartialRequest()
        let bytes = requests.unsent[operations[part.operation].request]
        _ = batch.fill(from: bytes, at: 0, limits: limits, partial: &partial, atMost: 1)
        return withExtendedLifetime(batch) { OwnedArguments(copying: batch[0]) }
    }

    /// Replaces a part by one for each owner of its keys. No part may be on its way.
    ///
    /// - Parameter slot: its keys get a part each, because it is moving key by key.
    mutating func splitAgain(_ index: Int, _ map: SlotMap, isolating slot: Int?) {
        let owned = arguments(of: parts[index])
        withExtendedLifetime(owned) { split(index, owned.arguments, map, isolating: slot) }
    }

    private mutating func split(_ index: Int, _ arguments: Arguments, _ map: SlotMap, isolating isolated: Int?) {
        let whole = parts[index]
        let owner = map.owner(of: whole.slot)
        guard whole.keys.count > 1, slots(of: whole).contains(where: { $0 == isolated || map.owner(of: $0) != owner }),
            let layout = KeyLayout(operations[whole.operation].command, arguments)
        else { return }
        // If the last value is missing, its key alone gets the error, and no other is changed.
        splitter.begin(keys[whole.keys].suffix(layout.end > arguments.count ? 1 : .max))
        parts.remove(at: index)
        var (place, end) = (index, whole.keys.lowerBound)
        func areTogether(_ one: Key, _ other: Key) -> Bool {
            one.slot != isolated && other.slot != isolated && map.owner(of: one.slot) == map.owner(of: other.slot)
        }
        while splitter.nextPart(areTogether: areTogether) {
            let (start, offset) = (end, requests.mark)
            end += splitter.part.count
            keys.replaceSubrange(start..<end, with: splitter.part)
            layout.write(arguments, keys: splitter.part.lazy.map(\.number), to: requests)
            var part = Part(
                operation: whole.operation,
                request: offset..<requests.mark,
                slot: keys[start].slot,
                writes: whole.writes
            )
            part.keys = start..<end
            part.isPiece = true
            parts.insert(part, at: place)
            place += 1
        }
    }
}
