// The names and attributes of a vector set's nodes, and the order of the names.

internal import ApusKeyspace
internal import ApusProtocol

/// Both lists consist of chunks, so that a write after a copy copies little.
struct Labels {
    /// The name, followed by the attributes.
    private struct Label {
        let bytes: [UInt8]
        let nameByteCount: Int

        init(_ name: Bytes, _ attributes: Bytes?) {
            var bytes: [UInt8] = []
            bytes.reserveCapacity(name.count + (attributes?.count ?? 0))
            bytes.append(name)
            if let attributes { bytes.append(attributes) }
            (self.bytes, nameByteCount) = (bytes, name.count)
        }

        var hasAttributes: Bool { bytes.count > nameByteCount }
    }

    /// The labels by their nodes. Each chunk but the last has `chunkLength` of them.
    private var chunks: [[Label]] = []
    /// The nodes in the order of their names, in runs that are not empty.
    private var runs: [[UInt32]] = []
    private(set) var count = 0
    /// The number of nodes that have attributes.
    private(set) var attributedCount = 0
    private var textByteCount = 0

    private static let chunkLength = 128
    private static let longestRun = 500

    /// An estimate, in which the runs are half full.
    var usedBytes: Int { textByteCount + count * (MemoryLayout<Label>.stride + 8) + (chunks.count + runs.count) * 80 }

    @inline(__always)
    private subscript(node: Int) -> Label { chunks[node / Self.chunkLength][node % Self.chunkLength] }

    @inline(__always)
    func withName<Result>(of node: Int, _ body: (Bytes) -> Result) -> Result {
        let label = self[node]
        return label.bytes.withBytes { body($0[0..<label.nameByteCount]) }
    }

    /// Lends the attributes of a node. Returns nil if it has none.
    @inline(__always)
    func withAttributes<Result>(of node: Int, _ body: (Bytes) -> Result) -> Result? {
        let label = self[node]
        return label.hasAttributes ? label.bytes.withBytes { body($0[label.nameByteCount..<$0.count]) } : nil
    }

    func node(named name: Bytes) -> Int? {
        let (run, position) = place(of: name)
        guard run < runs.count, case let node = Int(runs[run][position]) else { return nil }
        return withName(of: node) { $0.order(name) == 0 } ? node : nil
    }

    /// Visits the nodes in the order of their names, from the first that is not before `start`, while `body` is true.
    func visit(from start: Bytes?, _ body: (_ node: Int, _ name: Bytes) -> Bool) {
        let (first, position) = start.map(place) ?? (0, 0)
        for run in first..<runs.count {
            for node in runs[run][(run == first ? position : 0)...] {
                guard withName(of: Int(node), { body(Int(node), $0) }) else { return }
            }
        }
    }

    /// The place of the first name that is not before `name`. The run is `runs.count` if there is none.
    private func place(of name: Bytes) -> (run: Int, position: Int) {
        func isBefore(_ node: UInt32) -> Bool { withName(of: Int(node)) { $0.precedes(name) } }
        let run = runs.partitionPoint { isBefore($0[$0.count - 1]) }
        return (run, run < runs.count ? runs[run].partitionPoint(isBefore) : 0)
    }

    // MARK: Changing

    /// Adds the label of the node `count`. Returns false, and changes nothing, if another node has the name.
    mutating func append(_ name: Bytes, attributes: Bytes?) -> Bool {
        var (run, position) = place(of: name)
        if run < runs.count {
            guard withName(of: Int(runs[run][position]), { $0.order(name) != 0 }) else { return false }
        } else if runs.isEmpty {
            runs.append([])
        } else {
            (run, position) = (run - 1, runs[run - 1].count)
        }
        runs[run].insert(UInt32(count), at: position)
        if runs[run].count > Self.longestRun {
            let half = Self.longestRun / 2
            runs.replaceSubrange(run...run, with: [Array(runs[run][..<half]), Array(runs[run][half...])])
        }
        let label = Label(name, attributes)
        if count.isMultiple(of: Self.chunkLength) { chunks.append([]) }
        chunks[chunks.count - 1].append(label)
        count += 1
        book(label, 1)
        return true
    }

    /// - Parameter attributes: empty for none.
    mutating func setAttributes(of node: Int, to attributes: Bytes) {
        let label = withName(of: node) { Label($0, attributes) }
        book(self[node], -1)
        book(label, 1)
        chunks[node / Self.chunkLength][node % Self.chunkLength] = label
    }

    /// Removes the label of a node. The last node takes its number.
    mutating func remove(_ node: Int) {
        let (run, position) = withName(of: node, place)
        runs[run].remove(at: position)
        if runs[run].isEmpty { runs.remove(at: run) }
        book(self[node], -1)
        count -= 1
        if node != count {
            let (run, position) = withName(of: count, place)
            runs[run][position] = UInt32(node)
            chunks[node / Self.chunkLength][node % Self.chunkLength] = self[count]
        }
        chunks[chunks.count - 1].removeLast()
        if count.isMultiple(of: Self.chunkLength) { chunks.removeLast() }
    }

    private mutating func book(_ label: Label, _ sign: Int) {
        textByteCount += sign * label.bytes.usedBytes
        if label.hasAttributes { attributedCount += sign }
    }

    /// Frees about `budget` blocks. Returns whether none is left. The labels must not be used afterwards.
    mutating func freeSlice(budget: inout Int) -> Bool {
        while budget > 0, chunks.popLast() != nil { budget -= Self.chunkLength }
        return chunks.isEmpty
    }

    func checkInvariants() {
        let names = runs.joined().map { withName(of: Int($0)) { $0.array } }
        precondition(names.count == count && chunks.joined().count == count, "a label is missing")
        precondition(
            zip(names, names.dropFirst()).allSatisfy { $0.lexicographicallyPrecedes($1) },
            "the order is wrong"
        )
        precondition(chunks.joined().count(where: \.hasAttributes) == attributedCount, "attributes are miscounted")
    }
}

extension Array {
    /// The number of leading elements for which `isBefore` is true. It must be false for all later ones.
    @inline(__always)
    fileprivate func partitionPoint(_ isBefore: (Element) -> Bool) -> Int {
        var (lower, upper) = (0, count)
        while lower < upper {
            let middle = (lower + upper) / 2
            if isBefore(self[middle]) { lower = middle + 1 } else { upper = middle }
        }
        return lower
    }
}
