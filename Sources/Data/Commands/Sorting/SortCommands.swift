// SORT and SORT_RO, which sort the elements of a list, a set or a sorted set.

internal import ApusKeyspace
internal import ApusProtocol

public enum SortCommands {
    public static let all = [sort, sortReadOnly]

    private static let complexity = """
        O(N+M*log(M)) where N is the number of elements and M that of those handed out; O(N) where they are not sorted
        """
    private static let options = """
        [BY <by-pattern=pattern:pattern#1>] [LIMIT limit{<offset:integer> <count:integer>}]
        [GET <get-pattern=pattern:pattern#1>*] [order(ASC | DESC)] [sorting="ALPHA"]
        """

    static let sort = Command(
        "sort",
        "Sorts the elements of a list, set or sorted set, and returns or stores them.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readOnly, .access]),
        .unknown([.readOnly, .access]),
        .unknown([.overwrite, .update]) { SortRequest.destination(in: $0).map { [$0] } ?? [] },
        flags: [.write, .denyoom, .movableKeys],
        group: .generic,
        since: "1.0.0",
        complexity: complexity,
        categories: ["set", "sortedset", "list", "dangerous"],
        scope: .keysAndBeyond(where: SortRequest.namesOtherKeys),
        syntax: "<key:key> \(options) [STORE <destination:key#2>]"
    ) { call throws(CommandError) in
        try sort(call, mayStore: true)
    }

    static let sortReadOnly = Command(
        "sort_ro",
        "Sorts the elements of a list, set or sorted set, and returns them.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readOnly, .access]),
        .unknown([.readOnly, .access]),
        flags: [.readonly, .movableKeys],
        group: .generic,
        since: "7.0.0",
        complexity: complexity,
        categories: ["set", "sortedset", "list", "dangerous"],
        scope: .keysAndBeyond(where: SortRequest.namesOtherKeys),
        syntax: "<key:key> \(options)"
    ) { call throws(CommandError) in
        try sort(call, mayStore: false)
    }

    /// Records DEL and RPUSH with the stored list, because SORT could store another list on a replica.
    private static func propagateResult(_ call: Call, _ key: Key) throws(CommandError) {
        guard call.isRecorded else { return }
        call.propagate("DEL", key)
        guard let list = try call.find(key, as: ListValue.self) else { return }
        call.propagating("RPUSH", key) { effect in list.forEach(in: 0..<list.count) { effect.add($0) } }
        call.propagateBlessing(of: key)
    }

    private static func sort(_ call: Call, mayStore: Bool) throws(CommandError) {
        var request = try SortRequest(call, mayStore: mayStore)
        var elements = SortElements()
        try elements.collect(call, call.key(1), &request)
        if request.isSorted {
            try elements.weigh(call, &request)
            elements.sort(&request)
        }
        if let values = call.patternValues {
            if values.missing.isEmpty { elements.forEachResult(call, &request) { _ in } }
            guard values.missing.isEmpty else { return call.reply.null() }
        }
        guard let destination = request.destination else {
            call.reply.array(elements.count * max(1, request.fetches.count))
            return elements.forEachResult(call, &request) { value in
                if let value { call.reply.bulk(value) } else { call.reply.null() }
            }
        }
        call.store(ListValue.self, under: call.key(destination), .list("sortstore")) { list in
            elements.forEachResult(call, &request) { value in
                // A missing value is stored as an empty string.
                guard let value else { return list.push(call.arguments[0][0..<0], at: .tail) }
                value.withBytes { list.push($0, at: .tail) }
            }
        }
        // A standby may have the keys of the patterns on other shards.
        let needsResult =
            call.patternValues != nil || call.command.reachesBeyondKeys(call.arguments) && call.host.isArchived
        if request.mayDifferOnReplica || needsResult { try propagateResult(call, call.key(destination)) }
    }
}
