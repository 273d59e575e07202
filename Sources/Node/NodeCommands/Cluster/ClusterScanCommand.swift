// CLUSTERSCAN, which iterates over the keys of a whole cluster in the order of the slots.
//
// A cursor is `fingerprint-{tag}-position`. Clients and nodes route it like a key, so the tag selects the slot. The
// position is only valid on nodes with the same fingerprint. Other nodes restart the scan of the slot.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

enum ClusterScanCommand {
    static let all = [clusterScan]

    static let clusterScan = Command(
        "clusterscan",
        "Iterates over the keys of all nodes of the cluster.",
        arity: .atLeast(2),
        keys: .one(at: 1, .notKey),
        flags: .readonly,
        traits: .hasCursorAsKey,
        group: .cluster,
        since: "9.1.0",
        complexity: "O(N) where N is the number of keys returned",
        categories: ["keyspace"],
        tips: ["nondeterministic_output", "request_policy:special", "response_policy:special"],
        scope: .everything,
        syntax: "<cursor> [MATCH <match-pattern:pattern>] [COUNT <count:integer>] [TYPE <type>] [SLOT <slot:integer>]"
    ) { call throws(CommandError) in
        try call.requireCluster()
        let options = try Options(call)
        if let type = options.unknownType { return call.reply.error("ERR unknown type name '\(type)'") }
        let slots = options.slots
        var (cursor, keys) = (Cursor(slot: slots.lowerBound), [[UInt8]]())
        if !call.arguments[1].isWord("0") {
            let given = try Cursor(parsing: call)
            guard options.slot ?? given.slot == given.slot else {
                throw .text("ERR Cursor slot mismatch with SLOT argument")
            }
            if given.slot >= slots.lowerBound {
                cursor = given
                keys = scan(&cursor, slots, options, call)
            }
        }
        call.reply.array(2)
        call.reply.bulk(slots.contains(cursor.slot) ? cursor.text(call) : "0")
        call.reply.array(keys.count)
        for key in keys { key.withBytes { call.reply.bulk($0) } }
    }

    /// Returns the next keys and advances `cursor`. Does not continue into a slot whose keys this node does not hold.
    private static func scan(_ cursor: inout Cursor, _ slots: Range<Int>, _ options: Options, _ call: Call) -> [[UInt8]]
    {
        let map = call.executor.slotMap
        var keys: [[UInt8]] = []
        var (keysLeft, bucketsLeft) = (options.count, min(options.count, .max / 10) * 10)
        let first = cursor.slot
        while slots.contains(cursor.slot), keysLeft > 0, bucketsLeft > 0,
            cursor.slot == first || map?.holds(cursor.slot) == true
        {
            let keyspace = call.keyspace(ofSlot: cursor.slot)
            cursor.position = keyspace.scan(slot: cursor.slot, of: call.database, at: cursor.position) { entry in
                keysLeft -= 1
                if options.fits(entry) { keys.append(entry.key.array) }
            }
            if cursor.position == 0 { cursor.slot += 1 } else { bucketsLeft -= 1 }
        }
        return keys
    }
}

private struct Cursor {
    var slot: Int
    var position: UInt64 = 0

    init(slot: Int) { self.slot = slot }

    init(parsing call: Call) throws(CommandError) {
        let parts = call.arguments[1].array.split(
            separator: UInt8(ascii: "-"),
            maxSplits: 2,
            omittingEmptySubsequences: false
        )
        guard parts.count == 3, let number = UInt64(Array(parts[2]).text) else { throw .text("ERR Invalid cursor") }
        slot = hashSlot(of: call.arguments[1])
        if parts[0].elementsEqual(Self.fingerprint(call).utf8) { position = number }
    }

    func text(_ call: Call) -> String {
        "\(position == 0 ? "0" : Self.fingerprint(call))-{\(Self.tags[slot])}-\(position)"
    }

    /// Returns a text that is equal on nodes that hash keys in the same way (`hash-seed`).
    private static func fingerprint(_ call: Call) -> String {
        Array("fingerprint".utf8).withBytes { String(call.key(of: $0).hash >> 32, radix: 36) }
    }

    /// For each slot, a shortest alphanumeric hash tag that maps to the slot. No tag has more than three bytes.
    private static let tags: [String] = {
        let alphabet = Array("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz".utf8)
        let singles = alphabet.map { [$0] }
        let pairs = singles.flatMap { first in singles.map { first + $0 } }
        var tags = [String](repeating: "", count: slotCount)
        for prefix in [[]] + singles + pairs {
            var tag = prefix + [0]
            for byte in alphabet {
                tag[prefix.count] = byte
                let slot = tag.withBytes { hashSlot(of: $0) }
                if tags[slot].isEmpty { tags[slot] = tag.text }
            }
        }
        return tags
    }()
}

private struct Options {
    private(set) var count = 10
    private(set) var slot: Int?
    private var pattern: Bytes?
    private var type: Bytes?
    private let slotOfDatabase: Int?

    init(_ call: Call) throws(CommandError) {
        slotOfDatabase = call.executor.placement.slot(ofDatabase: call.database)
        for index in stride(from: 2, to: call.arguments.count, by: 2) {
            guard index + 1 < call.arguments.count else { throw .syntax }
            let (word, value) = (call.arguments[index], call.arguments[index + 1])
            if word.isWord("COUNT") {
                count = Int(try call.integer(index + 1))
                guard count >= 1 else { throw .syntax }
            } else if word.isWord("MATCH") {
                pattern = value.isWord("*") ? nil : value
            } else if word.isWord("TYPE") {
                type = value
            } else if word.isWord("SLOT") {
                guard slot == nil else { throw .text("ERR SLOT option can only be specified once") }
                guard let number = try? call.slot(index + 1) else { throw .text("ERR Invalid or out of range slot") }
                slot = number
            } else {
                throw .syntax
            }
        }
    }

    var unknownType: String? {
        guard let name = type?.text else { return nil }
        return ["string", "list", "set", "zset", "hash", "stream"].contains(name.lowercased()) ? nil : name
    }

    /// The slots that may contain wanted keys.
    var slots: Range<Int> {
        [slot, slotOfDatabase ?? slotOfPattern].compactMap { $0 }.reduce(0..<slotCount) { $0.clamped(to: $1..<$1 + 1) }
    }

    func fits(_ entry: Entry) -> Bool {
        if let type, !type.isWord(entry.typeName) { return false }
        return pattern.map { globMatches($0, entry.key) } ?? true
    }

    /// The slot of all matching keys, if the pattern has no wildcard or backslash, or has a hash tag before the first
    /// one.
    private var slotOfPattern: Int? {
        guard let pattern else { return nil }
        let literal = pattern.array.prefix { !"*?[\\".utf8.contains($0) }
        let rest = literal.drop { $0 != UInt8(ascii: "{") }.dropFirst()
        let hasTag = rest.firstIndex(of: UInt8(ascii: "}")).map { $0 > rest.startIndex } ?? false
        return hasTag || literal.count == pattern.count ? hashSlot(of: pattern) : nil
    }
}
