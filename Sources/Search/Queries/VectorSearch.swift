// Finds the nearest documents of a vector, or those within a radius. It uses the graph only where that is faster than
// comparing all candidates, so a rare filter gives exact results.

internal import ApusProtocol
internal import ApusVectorSets

struct VectorSearch {
    typealias Found = (address: Address, distance: Double)

    private let snapshot: IndexSnapshot
    private let store: VectorStore
    private let probe: Probe
    private let measure: VectorMeasure
    /// For each portion.
    private let candidates: [DocumentSet]
    private let candidateCount: Int
    private let budget: Budget

    /// About so many distances are computed for each node that a search expands.
    private static let distancesPerStep = 16

    init(_ probe: Probe, among candidates: [DocumentSet], in snapshot: IndexSnapshot, _ budget: Budget) throws {
        guard let store = snapshot.vectors[probe.field] else { throw SearchError.otherDefinition }
        (self.snapshot, self.store, self.probe, self.candidates, self.budget) = (
            snapshot, store, probe, candidates, budget
        )
        (measure, candidateCount) = (store.settings.measure, candidates.reduce(0) { $0 + $1.count })
    }

    /// A document with several vectors has the distance of the nearest. The results have no order.
    func run() throws -> [Found] {
        try probe.record.withBytes { query in
            switch probe.reach {
            case .nearest(let count): try nearest(count, query)
            case .radius(let radius): try within(radius, query)
            }
        }
    }

    private func nearest(_ count: Int, _ query: Bytes) throws -> [Found] {
        guard count > 0 else { return [] }
        var best = Best<Found>(limit: count) { [snapshot] in
            $0.distance != $1.distance
                ? $0.distance < $1.distance : snapshot.key(at: $0.address).precedes(key: snapshot.key(at: $1.address))
        }
        var nodeCount = count
        while let found = try searchGraph(for: nodeCount, query) {
            // Some nodes may belong to one document.
            if found.distances.count >= count {
                for (address, distance) in found.distances { best.offer((address, distance)) }
                return best.finish()
            }
            nodeCount *= 4
        }
        try compareAll(query) { if $0.distance <= best.bound?.distance ?? .infinity { best.offer($0) } }
        return best.finish()
    }

    private func within(_ radius: Double, _ query: Bytes) throws -> [Found] {
        var nodeCount = 64
        while let found = try searchGraph(for: nodeCount, query) {
            // The far half shows that the search has left the radius.
            if found.median > radius { return found.distances.filter { $0.value <= radius }.map { ($0.key, $0.value) } }
            nodeCount *= 4
        }
        var found: [Found] = []
        try compareAll(query) { if $0.distance <= radius { found.append($0) } }
        return found
    }

    private func compareAll(_ query: Bytes, _ visit: (Found) -> Void) throws {
        for (place, documents) in candidates.enumerated() {
            let labels = snapshot.portions[place].segment.columns.numbers[probe.field]
            try budget.spend((documents.count + labels.others.count) * store.settings.work)
            documents.forEach { document in
                var least: Double?
                labels.forEachValue(of: document) { label in
                    least = min(least ?? .infinity, store.withRecord(of: Int(label)) { measure.distance(query, $0) })
                }
                if let least { visit((Address(place, document), least)) }
            }
        }
    }

    /// Returns the documents of about the `count` nearest nodes, and those whose vectors are not linked yet.
    ///
    /// - Returns: nil if the graph does not help.
    private func searchGraph(for count: Int, _ query: Bytes) throws -> (distances: [Address: Double], median: Double)? {
        let (linked, work) = (store.linked, store.settings.work)
        guard let settings = store.settings.graph, candidateCount > store.waiting.count, linked.graph.count > count
        else { return nil }
        let breadth = max(count, probe.breadth ?? settings.searchingBreadth)
        // With a filter, the search passes through the other nodes.
        let stepCount = breadth * max(1, snapshot.count / candidateCount)
        guard stepCount * Self.distancesPerStep < candidateCount else { return nil }
        try budget.spend((stepCount * Self.distancesPerStep * 2 + store.waiting.count) * work)
        let acceptsAll = store.hasOnlyLiveNodes && !snapshot.hidesDocuments && candidateCount == snapshot.count
        let accepts: ((Int) -> Bool)? = acceptsAll ? nil : { address(of: Int(linked.labels[$0])) != nil }
        let stepLimit = min(16 * stepCount, candidateCount / 4)
        guard
            let nodes = linked.graph.nearest(
                to: query,
                count: count,
                breadth: breadth,
                stepLimit: stepLimit,
                where: accepts
            ),
            nodes.count == count
        else { return nil }
        var distances = [Address: Double](minimumCapacity: count)
        func note(_ label: Int, _ record: Bytes) {
            guard let address = address(of: label) else { return }
            distances[address] = min(distances[address] ?? .infinity, measure.distance(query, record))
        }
        for node in nodes { note(Int(linked.labels[node]), linked.graph[node]) }
        for (label, record) in store.waiting { record.withBytes { note(label, $0) } }
        return (distances, measure.distance(query, linked.graph[nodes[count / 2]]))
    }

    /// The document of a vector, if it is a candidate.
    private func address(of label: Int) -> Address? {
        snapshot.address(ofSerial: store.owners[label]).flatMap {
            candidates[$0.portion].contains($0.document) ? $0 : nil
        }
    }
}
