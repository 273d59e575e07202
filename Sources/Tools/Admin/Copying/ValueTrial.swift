// Lets the future owner of each value decode it, before a copy deletes keys. A server of another version may refuse a
// value that is valid here, although it knows the type.
//
// RESTORE with an expiry in the past checks the value and stores nothing.

internal import ApusLink
internal import ApusProtocol

struct ValueTrial {
    /// The number of values that the cluster has neither accepted nor refused, and its last error for one.
    private(set) var untried = (count: 0, reason: "")

    private let target: CopyTarget
    private let owners: [Survey.Node]
    private let ownerPlaces: [Int]
    private let placement: Placement
    private let writer: KeyWriter
    /// The least limit of the primaries. A larger value has a check of its own.
    private let payloadByteLimit: Int
    /// A key that does not exist, by the place of its owner.
    private var probes: [Int: Key] = [:]
    private var waiting: [StoredKey] = []
    private var waitingByteCount = 0

    private static let batchByteCount = 1 << 20
    /// A primary that has reached its `maxmemory` runs RESTORE only in such a script.
    private static let script = """
        #!lua flags=allow-oom
        return redis.pcall('RESTORE', KEYS[1], 1, ARGV[1], 'REPLACE', 'ABSTTL')
        """

    init(on target: CopyTarget) throws {
        self.target = target
        owners = target.survey.owners
        ownerPlaces = target.survey.ownerPlaces
        placement = target.survey.placement
        writer = try KeyWriter(entry: target.cluster.entry, target.cluster.access)
        let limits = try owners.flatMap { try Connection(to: $0.address, target.cluster.access).payloadLimits() }
        payloadByteLimit = limits.map(\.byteCount).min() ?? .max
    }

    /// Throws if the cluster refuses this value or an earlier one.
    mutating func add(_ stored: StoredKey) throws {
        guard stored.payload.count <= payloadByteLimit else { return }
        waiting.append(stored)
        waitingByteCount += stored.payload.count + stored.key.name.count
        if waitingByteCount >= Self.batchByteCount { try flush() }
    }

    mutating func finish() throws {
        try flush()
        // With `import-mode`, a server keeps expired keys.
        _ = try writer.read(Array(probes.values)) { [["DEL", $0]] }
    }

    private mutating func flush() throws {
        let values = exchange(&waiting, with: [])
        waitingByteCount = 0
        let keys = values.map { probe(for: $0.key) }
        var replies = try writer.ask(keys) { [["RESTORE", keys[$0].name, 1, values[$0].payload, "REPLACE", "ABSTTL"]] }
        let full = replies.indices.filter { replies[$0][0].errorKind == .outOfMemory }
        let repeated = try writer.ask(full.map { keys[$0] }) {
            [["EVAL", Self.script, 1, keys[full[$0]].name, values[full[$0]].payload]]
        }
        for (place, reply) in zip(full, repeated) { replies[place] = reply }
        for case (let value, let error?) in zip(values, replies.map { $0[0].error }) {
            guard ![.badValue, .badPayload].contains(ErrorKind(error)) else {
                let address = owners[ownerPlaces[value.key.slot(by: placement)]].address
                throw AdminError("\(address) would refuse the keys, for example \(value.key): \(error)")
            }
            untried = (untried.count + 1, error)
        }
    }

    /// Its name begins like a real key, because the user may have rights only for such names.
    private mutating func probe(for key: Key) -> Key {
        let owner = ownerPlaces[key.slot(by: placement)]
        if let known = probes[owner] { return known }
        var probe: Key
        repeat {
            probe = Key(database: key.database, name: key.name + "-apus-probe-\(UInt64.random(in: 0 ... .max))".utf8)
        } while ownerPlaces[probe.slot(by: placement)] != owner
        probes[owner] = probe
        return probe
    }
}
