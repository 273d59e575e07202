// The vectors of one field. A new one waits in a flat buffer, which queries scan, until a thread has put it into a
// copy of the graph. That copy then replaces the graph.

internal import ApusKernels
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusVectorSets

/// A vector has a *label*, which stays the same while its node and its document change. A copy is a snapshot.
struct VectorStore {
    /// A graph, and which vector each of its nodes is.
    struct Linked {
        var graph: VectorGraph
        private(set) var labels: [UInt32] = []
        /// By label; `.max` for a vector that has no node.
        private var nodes: [UInt32] = []

        init(_ settings: VectorSettings) { graph = VectorGraph(settings.measure, linkCount: settings.graph?.linkCount) }

        var usedBytes: Int { graph.usedBytes + labels.usedBytes + nodes.usedBytes }

        @inline(__always)
        func node(of label: Int) -> Int? { label < nodes.count && nodes[label] != .max ? Int(nodes[label]) : nil }

        /// Names the last node of the graph.
        mutating func noteLast(_ label: Int) {
            assert(node(of: label) == nil && labels.count == graph.count - 1, "labels and nodes must match one to one")
            while nodes.count <= label { nodes.append(.max) }
            nodes[label] = UInt32(labels.count)
            labels.append(UInt32(label))
        }

        fileprivate mutating func remove(_ label: Int) {
            guard let node = node(of: label), let last = labels.last else { return }
            graph.remove(node)
            labels[node] = last
            nodes[Int(last)] = UInt32(node)
            nodes[label] = .max
            labels.removeLast()
        }
    }

    /// The result of `link`.
    struct Progress {
        var linked: Linked
        var added: [Int] = []
        /// How many of `removed` have left the graph.
        var removedCount = 0
    }

    /// A graph is published this often. The next changes copy the chunks that they touch.
    private static let linkingMilliseconds: Int64 = 1000

    let settings: VectorSettings
    private(set) var linked: Linked
    /// The records without a node, by label.
    private(set) var waiting: [Int: [UInt8]] = [:]
    /// The serial of each label's document; 0 for none.
    private(set) var owners: [UInt64] = []
    /// The labels whose nodes must leave the graph before they are used again.
    private var removed: [Int] = []
    private var freeLabels: [Int] = []

    init(_ settings: VectorSettings) {
        self.settings = settings
        linked = Linked(settings)
    }

    var usedBytes: Int { linked.usedBytes + owners.usedBytes + waiting.count * settings.measure.recordByteCount }
    /// The number of vectors that belong to documents.
    var count: Int { owners.count - removed.count - freeLabels.count }
    /// It includes the removed vectors that are still in the graph.
    var storedCount: Int { linked.graph.count + waiting.count }
    /// The number of changes that the graph lacks.
    var backlog: Int { waiting.count + removed.count }
    /// Whether each node belongs to a document.
    var hasOnlyLiveNodes: Bool { removed.isEmpty }

    @inline(__always)
    func withRecord<Result>(of label: Int, _ body: (Bytes) -> Result) -> Result {
        if let node = linked.node(of: label) {
            body(linked.graph[node])
        } else {
            (waiting[label] ?? []).withBytes(body)
        }
    }

    /// Replaces the vectors of a document, and returns the labels of the new ones. Those that stay keep their nodes.
    mutating func replace(_ former: [Int], by records: [[UInt8]], of serial: UInt64) -> [Int] {
        for label in former.dropFirst(records.count) { remove(label) }
        return records.enumerated().map { place, record in
            guard place < former.count else { return add(record, of: serial) }
            guard withRecord(of: former[place], { record.withBytes($0.isEqual(to:)) }) else {
                remove(former[place])
                return add(record, of: serial)
            }
            owners[former[place]] = serial
            return former[place]
        }
    }

    private mutating func add(_ record: [UInt8], of serial: UInt64) -> Int {
        let label = freeLabels.popLast() ?? owners.count
        if label == owners.count { owners.append(serial) } else { owners[label] = serial }
        assert(linked.node(of: label) == nil, "a label is free only when its node has left the graph")
        waiting[label] = record
        return label
    }

    private mutating func remove(_ label: Int) {
        assert(owners[label] != 0, "a vector was removed twice")
        owners[label] = 0
        waiting[label] = nil
        removed.append(label)
    }

    // MARK: Linking

    /// Returns work for another thread, which gives a graph with some of the changes.
    func linking() -> @Sendable () -> Progress {
        // The work must not keep `waiting` and `owners`, or the next write would copy them.
        let (removals, additions) = (Array(removed.prefix(16_384)), Array(waiting.prefix(16_384)))
        return { [linked, efConstruction = settings.graph?.efConstruction ?? 0] in
            var progress = Progress(linked: linked)
            let end = Budget.now + Self.linkingMilliseconds
            for label in removals where Budget.now < end {
                progress.linked.remove(label)
                progress.removedCount += 1
            }
            for (label, record) in additions where Budget.now < end {
                // Equal vectors get different levels.
                let mixed = (UInt64(label) &+ 1) &* 0x9E37_79B9_7F4A_7C15
                record.withBytes {
                    progress.linked.graph.insert(
                        $0,
                        hash: Kernels.chosen.xxh3(of: $0) ^ mixed,
                        efConstruction: efConstruction
                    )
                }
                progress.linked.noteLast(label)
                progress.added.append(label)
            }
            return progress
        }
    }

    /// Takes over the result of the last work.
    mutating func adopt(_ progress: Progress) {
        linked = progress.linked
        for label in progress.added { waiting[label] = nil }
        if waiting.isEmpty { waiting = [:] }
        freeLabels += removed.prefix(progress.removedCount)
        removed.removeFirst(progress.removedCount)
    }
}
