// A condition as it applies to one segment. It finds its documents as a whole set, so the total is exact and cheap.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

/// Thread: that of its query.
final class Clause {
    /// A term of the segment, in the fields that the query names.
    struct Occurrences {
        let term: Int
        var cursor: PostingList.Cursor

        var count: Int { cursor.list.count }

        @inline(__always)
        func forEach(among candidates: DocumentSet, estimate: Int, _ body: (Posting) -> Void) {
            cursor.list.forEach(among: candidates, estimate: estimate, in: cursor.fields, body)
        }
    }

    /// All clauses of one segment share it.
    struct Setting {
        let portion: Portion
        let expansionLimit: Int
        let budget: Budget
    }

    let condition: Condition
    private(set) var parts: [Clause] = []
    private(set) var terms: [Occurrences] = []
    /// The result of `match` for an intersection, if it was kept.
    private(set) var matches: DocumentSet?
    /// The most documents that it can match.
    private(set) var estimate: Int
    private let segment: Segment
    private let budget: Budget

    init(_ condition: Condition, _ setting: Setting) throws {
        self.condition = condition
        segment = setting.portion.segment
        budget = setting.budget
        estimate = segment.count
        try budget.spend(100)
        try budget.hold(128)
        switch condition {
        case .nothing: estimate = 0
        case .terms(let wanted):
            try find(wanted, limit: setting.expansionLimit)
            estimate = terms.reduce(0) { $0 + $1.count }
        case .numbers(let field, let range):
            estimate =
                segment.columns.numbers[field].documents(in: range).count + segment.columns.numbers[field].others.count
        case .all(let conditions, _):
            parts = try conditions.map { try Clause($0, setting) }
            estimate = parts.reduce(estimate) { min($0, $1.estimate) }
        case .any(let conditions):
            parts = try conditions.map { try Clause($0, setting) }
            estimate = parts.reduce(0) { $0 + $1.estimate }
        case .weighted(let inner, _):
            parts = [try Clause(inner, setting)]
            estimate = parts[0].estimate
        case .not(let inner): parts = [try Clause(inner, setting)]
        // It excludes nothing, so it comes last in an intersection.
        case .optional(let inner):
            parts = [try Clause(inner, setting)]
            estimate = 1 << 40
        case .everything, .circle, .shape, .vectors: break
        }
    }

    private func find(_ wanted: Terms, limit: Int) throws {
        func add(_ term: Int, _ fields: FieldMask) throws {
            try budget.hold(2 * MemoryLayout<Occurrences>.stride)
            terms.append(Occurrences(term: term, cursor: .init(segment.postings(of: term), in: fields)))
        }
        try budget.spend(60 * (wanted.exact.count + wanted.patterns.count))
        for (text, fields) in wanted.exact {
            if let term = text.withBytes(segment.find(term:)) { try add(term, fields) }
        }
        var scratch: [Int] = []
        for (pattern, fields) in wanted.patterns {
            let start = terms.count
            for term in pattern.prefix.withBytes(segment.terms(beginningWith:)) {
                try budget.spend(pattern.work(for: segment.terms[term]))
                guard pattern.matches(segment.terms[term], scratch: &scratch) else { continue }
                guard terms.count - start < limit else {
                    throw SearchError(
                        "ERR \(pattern.shown) stands for more than \(limit) words, which is MAXEXPANSIONS"
                    )
                }
                try budget.spend(40)
                try add(term, fields)
            }
        }
    }

    /// Visits the words that count for the score.
    func forEachWord(_ body: (Occurrences) throws -> Void) rethrows {
        switch condition {
        case .terms(let wanted): if wanted.areWords { try terms.forEach(body) }
        case .not: break
        default: for part in parts { try part.forEachWord(body) }
        }
    }

    // MARK: Matching

    /// Returns the matching documents among `candidates`. It is called once.
    ///
    /// - Parameters:
    ///   - count: at least the number of candidates.
    ///   - keepsMatches: whether intersections keep their matches, which scores and positions need.
    ///   - ranges: gives the documents of this segment that a VECTOR_RANGE has found.
    func match(_ candidates: DocumentSet, count: Int, keepsMatches: Bool, _ ranges: (_ vectorClause: Int) -> [Int])
        throws
        -> DocumentSet
    {
        try budget.spend(2 * candidates.work)
        guard estimate > 0 else { return candidates.emptied }
        switch condition {
        case .everything, .nothing: return candidates
        case .terms: return try matchTerms(candidates, count: count)
        case .numbers(let field, let range): return try matchNumbers(candidates, segment.columns.numbers[field], range)
        case .circle(let field, let center, let metres): return try matchPlaces(candidates, field, center, metres)
        case .shape(let query): return try query.match(candidates, count: count, in: segment, budget)
        case .vectors(let vectorClause):
            var found = candidates.emptied
            for document in ranges(vectorClause) where candidates.contains(document) { found.insert(document) }
            return found
        case .all(_, let proximity):
            var (rest, count) = (candidates, count)
            for part in parts.sorted(by: { $0.estimate < $1.estimate }) where !rest.isEmpty {
                rest = try part.match(rest, count: count, keepsMatches: keepsMatches || proximity != nil, ranges)
                count = min(count, part.estimate)
            }
            if let proximity { rest = try keep(rest, within: proximity) }
            if keepsMatches {
                try budget.hold(rest.byteCount)
                matches = rest
            }
            return rest
        case .any:
            var found = candidates.emptied
            for part in parts {
                found.formUnion(try part.match(candidates, count: count, keepsMatches: keepsMatches, ranges))
            }
            return found
        case .not:
            var rest = candidates
            rest.subtract(try parts[0].match(candidates, count: count, keepsMatches: false, ranges))
            return rest
        case .optional:
            if keepsMatches { _ = try parts[0].match(candidates, count: count, keepsMatches: true, ranges) }
            return candidates
        case .weighted: return try parts[0].match(candidates, count: count, keepsMatches: keepsMatches, ranges)
        }
    }

    private func matchTerms(_ candidates: DocumentSet, count: Int) throws -> DocumentSet {
        var found = candidates.emptied
        for term in terms {
            // A lookup costs as much as the insertion of many documents.
            let lookupWork = 16 * count + candidates.work / 2
            try budget.spend(20 + min(term.count, lookupWork))
            if lookupWork < term.count {
                var cursor = term.cursor
                candidates.forEach { if cursor.find($0) { found.insert($0) } }
            } else {
                term.cursor.list.insertDocuments(in: term.cursor.fields, into: &found)
            }
        }
        found.formIntersection(candidates)
        return found
    }

    private func matchNumbers(_ candidates: DocumentSet, _ column: NumberColumn, _ range: ClosedRange<Double>) throws
        -> DocumentSet
    {
        let (sorted, count) = (column.documents(in: range), candidates.count)
        try budget.spend(min(sorted.count, count) + column.others.count)
        var found = candidates.emptied
        if count < sorted.count {
            candidates.forEach { if let number = column[$0], range.contains(number) { found.insert($0) } }
        } else {
            for document in sorted { found.insert(Int(document)) }
        }
        for (document, number) in column.others where range.contains(number) { found.insert(document) }
        found.formIntersection(candidates)
        return found
    }

    private func matchPlaces(_ candidates: DocumentSet, _ field: Int, _ center: GeoPosition, _ metres: Double) throws
        -> DocumentSet
    {
        let (latitudes, longitudes) = (segment.columns.numbers[field], segment.columns.longitudes[field])
        // A degree of latitude is a little longer than this.
        let degrees = metres / 111_000
        let band = latitudes.documents(in: center.latitude - degrees...center.latitude + degrees)
        try budget.spend(20 * (band.count + latitudes.others.count))
        var found = candidates.emptied
        func test(_ document: Int, _ longitude: Double?, _ latitude: Double?) {
            guard candidates.contains(document), let longitude, let latitude else { return }
            if center.distance(to: GeoPosition(longitude: longitude, latitude: latitude)) <= metres {
                found.insert(document)
            }
        }
        for document in band.lazy.map(Int.init) { test(document, longitudes[document], latitudes[document]) }
        for (longitude, latitude) in zip(longitudes.others, latitudes.others) {
            test(latitude.document, longitude.value, latitude.value)
        }
        return found
    }

    // MARK: Positions

    /// Replaces `positions` by those of the words that have matched in a document, in ascending order. This is fastest for
    /// documents in ascending order.
    func readPositions(in document: Int, into positions: inout [Int]) throws {
        positions.removeAll(keepingCapacity: true)
        if try appendPositions(in: document, to: &positions) > 1 { positions.sort() }
    }

    /// Returns the number of terms that have added some.
    private func appendPositions(in document: Int, to positions: inout [Int]) throws -> Int {
        switch condition {
        case .not: return 0
        case .all: guard matches?.contains(document) == true else { return 0 }
        default: break
        }
        var count = 0
        for part in parts { count += try part.appendPositions(in: document, to: &positions) }
        try budget.spend(4 + 8 * terms.count)
        for index in terms.indices where terms[index].cursor.find(document) {
            let encoded = terms[index].cursor.posting.positions
            var (offset, position) = (0, 0)
            try budget.spend(encoded.count)
            while offset < encoded.count {
                position &+= encoded.varint(at: &offset)
                positions.append(position)
            }
            count += 1
        }
        return count
    }

    private func keep(_ documents: DocumentSet, within proximity: Proximity) throws -> DocumentSet {
        let words = parts.filter(\.condition.hasWords)
        guard words.count > 1 else { return documents }
        if proximity.slop == 0, proximity.isOrdered, words.allSatisfy({ $0.terms.count == 1 }) {
            var phrase = Phrase(words.map { $0.terms[0].cursor })
            return try documents.filter { try phrase.occurs(in: $0, budget) }
        }
        var (lists, places) = ([[Int]](repeating: [], count: words.count), [Int](repeating: 0, count: words.count))
        return try documents.filter { document in
            // An optional word may be absent.
            var count = 0
            for word in words {
                try word.readPositions(in: document, into: &lists[count])
                places[count] = 0
                if !lists[count].isEmpty { count += 1 }
            }
            return count < 2 || proximity.holds(for: lists[..<count], &places)
        }
    }
}

extension Proximity {
    /// Whether one position of each list can be chosen so that they are near enough.
    ///
    /// - Parameter places: a zero for each list.
    fileprivate func holds(for lists: ArraySlice<[Int]>, _ places: inout [Int]) -> Bool {
        let widest = (slop ?? .max / 2) + lists.count - 1
        while true {
            var (first, least, greatest) = (0, lists[0][places[0]], lists[0][places[0]])
            for index in 1..<lists.count {
                while isOrdered, lists[index][places[index]] <= greatest {
                    places[index] += 1
                    guard places[index] < lists[index].count else { return false }
                }
                let position = lists[index][places[index]]
                if position < least {
                    first = index
                    least = position
                }
                greatest = max(greatest, position)
            }
            if greatest - least <= widest { return true }
            places[first] += 1
            guard places[first] < lists[first].count else { return false }
        }
    }
}
