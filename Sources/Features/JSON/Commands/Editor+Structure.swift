// Stores, merges and removes values.

extension Editor {
    enum Condition { case always, ifMissing, ifPresent }

    /// Replaces the selected values, or adds a member. Returns whether anything was stored.
    mutating func set(
        _ query: PathQuery,
        to new: JSONParser.Parsed,
        _ condition: Condition = .always,
        in document: inout Document
    ) throws(JSONError) -> Bool {
        if condition != .ifMissing {
            let growth = Growth(byteCount: new.value.usedBytes, depth: new.depth, replacesDocument: query.isRoot)
            let results = try change(try outermost(of: query, in: document), in: &document, adding: growth) {
                (value, work) throws(JSONError) in
                try work.free(value)
                value = new.value
                return true
            }
            if !results.isEmpty { return true }
        }
        return condition == .ifPresent ? false : try add(query, new, in: &document)
    }

    /// Like `set`, for a document that the same command may have changed already. Redis evaluates all paths beforehand.
    mutating func set(
        _ query: PathQuery,
        to new: JSONParser.Parsed,
        in document: inout Document,
        changedFrom original: Document?
    ) throws(JSONError) -> Bool {
        guard let original else { return try set(query, to: new, in: &document) }
        let (then, now) = (try targets(of: query, in: original), try targets(of: query, in: document))
        guard work.choose(standard: false, redis: then != now) else { return try set(query, to: new, in: &document) }
        let results = try change(then.replaced, in: &document) { (value, _) throws(JSONError) in
            value = new.value
            return true
        }
        return !results.isEmpty
    }

    /// The values that `set` would replace, and whether it would add a member.
    private mutating func targets(of query: PathQuery, in document: Document) throws(JSONError) -> (
        replaced: [[PathStep]], adds: Bool
    ) {
        let (root, all) = (document.root.node, try outermost(of: query, in: document))
        let replaced = all.filter { root.descendant($0) != nil }
        return (replaced, replaced.isEmpty && all.contains { root.descendant($0.dropLast())?.kind == .object })
    }

    /// Applies a patch to the selected values, or adds it as a member. Returns whether anything was stored.
    mutating func merge(_ patch: JSONParser.Parsed, at query: PathQuery, in document: inout Document) throws(JSONError)
        -> Bool
    {
        let growth = Growth(byteCount: patch.value.usedBytes, depth: patch.depth)
        let results = try change(try locations(of: query, in: document), in: &document, adding: growth) {
            (value, work) throws(JSONError) in
            if patch.value.node.kind != .object { try work.free(value) }
            value.merge(patch.value.node)
            return true
        }
        return results.isEmpty ? try add(query, patch, in: &document) : true
    }

    /// Returns the number of removed values. The query must not select the root.
    mutating func remove(_ query: PathQuery, in document: inout Document) throws(JSONError) -> Int {
        let locations = try outermost(of: query, in: document)
        // The changes of one depth keep their order, so each takes the next step of its depth.
        var lastSteps = locations.sorted { $0.count > $1.count }.compactMap(\.last)[...]
        let results = try change(locations.map { $0.dropLast() }, in: &document) { (parent, work) throws(JSONError) in
            guard let step = lastSteps.popFirst() else { return Bool?.none }
            if !parent.blocks.isEmpty { try work.free(parent.node.child(step)?.value ?? Piece()) }
            return parent.removeChild(step) ? true : nil
        }
        return results.count { $0 != nil }
    }

    /// Adds the last member of a path, if its parent is an object without it.
    private mutating func add(_ query: PathQuery, _ new: JSONParser.Parsed, in document: inout Document)
        throws(JSONError)
        -> Bool
    {
        guard query.isSingular else { throw .text("Err wrong static path") }
        let steps = work.resolve(query.steps, from: document.root.node)
        guard document.root.node.descendant(steps) == nil else { return false }
        guard case .name(let name) = steps.last else { throw .text("ERR array index out of range") }
        let growth = Growth(byteCount: name.count + new.value.usedBytes, depth: new.depth + 1)
        let results = try change([steps.dropLast()], in: &document, adding: growth) {
            (parent, _) throws(JSONError) in
            guard parent.node.kind == .object else { return Bool?.none }
            parent.appendMember(name, new.value)
            return true
        }
        return results.contains(true)
    }
}

extension Work {
    /// Counts dropping a value, which frees about one allocation for each kilobyte.
    mutating func free(_ value: Piece) throws(JSONError) { try spend(value.usedBytes / 512) }
}
