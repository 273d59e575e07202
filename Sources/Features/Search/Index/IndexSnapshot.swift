// The documents of an index at one moment, and those among them that one query may see.

internal import ApusCluster
internal import ApusProtocol

/// Any thread can search it while writes go on.
struct IndexSnapshot {
    let schema: Schema
    private(set) var portions: [Portion]
    let vectors: [Int: VectorStore]
    let occupiedSlots: SlotSet
    let failures: IndexFailures
    /// The share of the keys that the scan has visited; nil after its end.
    let progress: Double?
    /// Whether `restrict` has hidden a document.
    private(set) var hidesDocuments = false

    init(
        schema: Schema,
        portions: [Portion],
        vectors: [Int: VectorStore],
        occupiedSlots: SlotSet,
        failures: IndexFailures,
        progress: Double?
    ) {
        self.schema = schema
        self.portions = portions
        self.vectors = vectors
        self.occupiedSlots = occupiedSlots
        self.failures = failures
        self.progress = progress
    }

    var count: Int { portions.reduce(0) { $0 + $1.count } }

    func key(at address: Address) -> Bytes { portions[address.portion].segment.keys[address.document] }

    /// Returns the place of a document, which may be hidden.
    func address(ofSerial serial: UInt64) -> Address? {
        let place = portions.indices.partitioningIndex { portions[$0].segment.columns.serials.last ?? 0 >= serial }
        guard serial != 0, place < portions.count else { return nil }
        let serials = portions[place].segment.columns.serials
        let document = serials.indices.partitioningIndex { serials[$0] >= serial }
        return serials[document] == serial ? Address(place, document) : nil
    }

    /// Hides the documents that are outside of the scope.
    mutating func restrict(to scope: Scope, _ budget: Budget) throws {
        portions.removeAll { $0.count == 0 }
        let (formerCount, hasOtherSlots) = (count, scope.slots.map { !occupiedSlots.subtracting($0).isEmpty } ?? false)
        for place in portions.indices {
            let segment = portions[place].segment
            let expired = segment.columns.expiries.documents(in: -Double.infinity...Double(scope.now - 1))
            try budget.spend(expired.count)
            for document in expired { portions[place].remove(Int(document)) }
            if hasOtherSlots, let slots = scope.slots {
                try budget.spend(2 * segment.count)
                portions[place].removeAll { !slots.contains(Int(segment.columns.facts[$0].slot)) }
            }
            if let allows = scope.allows {
                try budget.spend(30 * portions[place].count)
                portions[place].removeAll { !allows(segment.keys[$0]) }
            }
            for key in scope.excludedKeys {
                try budget.spend(20)
                if let document = key.withBytes({ portions[place].find($0, hash: StringIndex.hash(of: $0)) }) {
                    portions[place].remove(document)
                }
            }
        }
        hidesDocuments = count < formerCount
    }

    /// The keys of the documents whose slots `isWanted` chooses.
    func keys(inSlots isWanted: (Int) -> Bool, _ budget: Budget) throws -> [[UInt8]] {
        var keys: [[UInt8]] = []
        for portion in portions {
            try budget.spend(2 * portion.count)
            portion.documents.forEach { document in
                if isWanted(Int(portion.segment.columns.facts[document].slot)) {
                    keys.append(portion.segment.keys[document].array)
                }
            }
        }
        return keys
    }
}

/// The documents that a query may see.
struct Scope {
    /// In Unix milliseconds. Keys that have expired may still be stored.
    let now: Int64
    /// Nil outside a cluster.
    var slots: SlotSet?
    /// Whether the user may read a key; nil for all.
    let allows: (@Sendable (Bytes) -> Bool)?
    /// Keys that another shard has counted already.
    var excludedKeys: [[UInt8]] = []
}

/// A document in a snapshot.
struct Address: Hashable {
    let portion: Int
    let document: Int

    init(_ portion: Int, _ document: Int) {
        self.portion = portion
        self.document = document
    }
}
