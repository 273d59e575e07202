// Finds the nearest documents of a vector, or those within a radius. It uses the graph only where that is faster than
// comparing all candidates, so a rare filter gives exact results.
//
// If the index has rounded copies of the vectors, those only limit each distance. The documents that may belong to the
// result are then read for their exact distances.

internal import ApusProtocol
internal import ApusScatterGather
internal import ApusVectorSets

struct VectorSearch {
    typealias Found = (address: Address, distance: Double)
    private typealias Limits = (least: Double, greatest: Double)
    private typealias Estimate = (address: Address, limits: Limits)

    private let snapshot: IndexSnapshot
    private let store: VectorStore
    private let vectorClause: VectorClause
    private let measure: VectorMeasure
    /// For each portion.
    private let candidates: [DocumentSet]
    private let candidateCount: Int
    private let context: Context
    private var budget: Budget { context.budget }

    /// About so many distances are computed for each node that a search expands.
    private static let distancesPerStep = 16

    init(_ vectorClause: VectorClause, among candidates: [DocumentSet], in snapshot: IndexSnapshot, _ context: Context)
        throws
    {
        guard let store = snapshot.vectors[vectorClause.field] else { throw SearchError.otherDefinition }
        self.snapshot = snapshot
        self.store = store
        self.vectorClause = vectorClause
        self.candidates = candidates
        self.context = context
        measure = store.settings.measure
        candidateCount = candidates.reduce(0) { $0 + $1.count }
    }

    /// A document with several vectors has the distance of the nearest. The results have no order.
    func run() throws -> [Found] {
        try measure.record(of: vectorClause.vector).withBytes { query in
            switch vectorClause.reach {
            case .nearest(let count): try nearest(count, query)
            case .radius(let radius): try within(radius, query)
            }
        }
    }

    private func nearest(_ count: Int, _ query: Bytes) throws -> [Found] {
        guard count > 0 else { return [] }
        var (estimates, bounds) = ([Estimate](), TopN<Double>(limit: count, by: <))
        estimates.reserveCapacity(min(2 * count, 256))
        // Some nodes may belong to one document.
        try forEachEstimate(query, from: count, until: { limits, _ in limits.count >= count }) { estimate in
            guard estimate.limits.least <= bounds.bound ?? .infinity else { return }
            estimates.append(estimate)
            bounds.offer(estimate.limits.greatest)
        }
        let bound = bounds.finish().last ?? .infinity
        var found = try distances(of: estimates.filter { $0.limits.least <= bound })
        guard found.count > count else { return found }
        try budget.spend(60 * found.count)
        found.sort {
            $0.distance != $1.distance
                ? $0.distance < $1.distance : snapshot.key(at: $0.address).precedes(key: snapshot.key(at: $1.address))
        }
        return Array(found.prefix(count))
    }

    private func within(_ radius: Double, _ query: Bytes) throws -> [Found] {
        var estimates: [Estimate] = []
        // The far half shows that the search has left the radius.
        try forEachEstimate(query, from: 64, until: { _, median in median > radius }) { estimate in
            if estimate.limits.least <= radius { estimates.append(estimate) }
        }
        return try distances(of: estimates).filter { $0.distance <= radius }
    }

    /// Leaves out the documents that have lost their vectors since the snapshot.
    private func distances(of estimates: [Estimate]) throws -> [Found] {
        guard measure.form == .rounded else { return estimates.map { ($0.address, $0.limits.least) } }
        let settings = store.settings
        let (query, property) = (
            settings.exactMeasure.record(of: vectorClause.vector), snapshot.schema.properties[vectorClause.field]
        )
        try budget.spend(estimates.count * 2 * settings.dimension)
        var rows = estimates.enumerated().map {
            Row(key: snapshot.key(at: $1.address).array, values: [Value($0), .missing])
        }
        try context.read(&rows, from: 0) { row, document in
            row[1] =
                query.withBytes { settings.distance(from: $0, to: property, of: document) }.map(Value.number)
                ?? .missing
        }
        return rows.compactMap { row in row[1].number.map { (estimates[row[0].integer].address, $0) } }
    }

    private func compareAll(_ query: Bytes, _ visit: (Estimate) -> Void) throws {
        for (place, documents) in candidates.enumerated() {
            let labels = snapshot.portions[place].segment.columns.numbers[vectorClause.field]
            try budget.spend((documents.count + labels.others.count) * store.settings.work)
            documents.forEach { document in
                var limits: Limits?
                labels.forEachValue(of: document) { label in
                    limits = Self.nearer(limits, store.withRecord(of: Int(label)) { measure.limits(query, $0) })
                }
                if let limits { visit((Address(place, document), limits)) }
            }
        }
    }

    @inline(__always)
    private static func nearer(_ one: Limits?, _ other: Limits) -> Limits {
        one.map { (min($0.least, other.least), min($0.greatest, other.greatest)) } ?? other
    }

    /// Searches the graph for more and more nodes, until their documents are enough. If the graph does not help, it
    /// visits all candidates.
    private func forEachEstimate(
        _ query: Bytes,
        from nodeCount: Int,
        until isEnough: ([Address: Limits], _ median: Double) -> Bool,
        _ visit: (Estimate) -> Void
    ) throws {
        var nodeCount = nodeCount
        while let (limits, median) = try searchGraph(for: nodeCount, query) {
            if isEnough(limits, median) { return limits.forEach { visit(($0.key, $0.value)) } }
            nodeCount *= 4
        }
        try compareAll(query, visit)
    }

    /// Returns the documents of about the `count` nearest nodes, and those whose vectors are not linked yet.
    ///
    /// - Returns: nil if the graph does not help.
    private func searchGraph(for count: Int, _ query: Bytes) throws -> (limits: [Address: Limits], median: Double)? {
        let (linked, work) = (store.linked, store.settings.work)
        guard let settings = store.settings.graph, candidateCount > store.waiting.count, linked.graph.count > count
        else { return nil }
        let efRuntime = max(count, vectorClause.efRuntime ?? settings.efRuntime)
        // With a filter, the search passes through the other nodes.
        let stepCount = efRuntime * max(1, snapshot.count / candidateCount)
        guard stepCount * Self.distancesPerStep < candidateCount else { return nil }
        try budget.spend((stepCount * Self.distancesPerStep * 2 + store.waiting.count) * work)
        let acceptsAll = store.hasOnlyLiveNodes && !snapshot.hidesDocuments && candidateCount == snapshot.count
        let accepts: ((Int) -> Bool)? = acceptsAll ? nil : { address(of: Int(linked.labels[$0])) != nil }
        let stepLimit = min(16 * stepCount, candidateCount / 4)
        guard
            let nodes = linked.graph.nearest(
                to: query,
                count: count,
                ef: efRuntime,
                stepLimit: stepLimit,
                where: accepts
            ),
            nodes.count == count
        else { return nil }
        var limits = [Address: Limits](minimumCapacity: count)
        func note(_ label: Int, _ record: Bytes) {
            guard let address = address(of: label) else { return }
            limits[address] = Self.nearer(limits[address], measure.limits(query, record))
        }
        for node in nodes { note(Int(linked.labels[node]), linked.graph[node]) }
        for (label, record) in store.waiting { record.withBytes { note(label, $0) } }
        return (limits, measure.limits(query, linked.graph[nodes[count / 2]]).least)
    }

    /// The document of a vector, if it is a candidate.
    private func address(of label: Int) -> Address? {
        snapshot.address(ofSerial: store.owners[label]).flatMap {
            candidates[$0.portion].contains($0.document) ? $0 : nil
        }
    }
}
