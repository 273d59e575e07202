// Changes a value in place. Each operation works on small text itself, and passes a large value on to its block.
//
// An operation leaves the values inside the piece normalized. The caller normalizes the piece itself.

internal import ApusProtocol

extension Piece {
    /// Lets `body` change the value at the end of `steps`, if there is one.
    mutating func edit(at steps: ArraySlice<PathStep>, _ body: (inout Piece) -> Void) {
        guard let step = steps.first else { return body(&self) }
        editChild(step) { $0.edit(at: steps.dropFirst(), body) }
    }

    /// Returns whether the value exists.
    @discardableResult
    mutating func editChild(_ step: PathStep, _ body: (inout Piece) -> Void) -> Bool {
        if isBlock { return blocks[0].editChild(step, body) }
        guard let range = text.withBytes({ $0.range(of: step) }) else { return false }
        let indices = blockIndices(in: range)
        var child = Piece(text: Array(text[range]))
        if !indices.isEmpty {
            // With a second reference, the change would copy parts of these blocks.
            child.blocks = Array(blocks[indices])
            blocks.removeSubrange(indices)
        }
        body(&child)
        child.normalize()
        if !child.blocks.isEmpty { blocks.insert(contentsOf: child.blocks, at: indices.lowerBound) }
        text.splice(range, with: child.text)
        return true
    }

    /// Returns whether the value existed.
    @discardableResult
    mutating func removeChild(_ step: PathStep) -> Bool {
        if isBlock { return blocks[0].removeChild(step) }
        guard let range = text.withBytes({ $0.range(of: step) }) else { return false }
        let nameLength = if case .name(let name) = step { name.count + #""":"#.utf8.count } else { 0 }
        removeChildren(from: range.lowerBound - nameLength, toNext: range.upperBound + 1)
        return true
    }

    /// Removes the text from one child up to the start of another, or up to the end of the text.
    private mutating func removeChildren(from start: Int, toNext next: Int) {
        replace(next < text.count ? start..<next : max(1, start - 1)..<next - 1, with: Piece())
    }

    // MARK: Objects

    /// Adds a member whose name the object does not have.
    mutating func appendMember(_ name: [UInt8], _ value: Piece) {
        if isBlock { return blocks[0].appendMember(name, value) }
        var member = Piece(text: [], blocks: value.blocks)
        member.text.reserveCapacity(name.count + value.text.count + 4)
        member.text += text.count > 2 ? [.comma, .quote] : [.quote]
        member.text += name
        member.text += [.quote, .colon]
        member.text += value.text
        replace(text.count - 1..<text.count - 1, with: member)
    }

    /// - Source: RFC 7396.
    mutating func merge(_ patch: JSONNode) {
        guard patch.kind == .object else { return self = patch.value }
        if node.kind != .object { self = Piece(canonical: "{}") }
        for member in patch.children {
            let name = member.name
            if member.kind == .null {
                removeChild(.name(name))
            } else if !editChild(.name(name), { $0.merge(member) }) {
                var value = Piece(canonical: "null")
                value.merge(member)
                appendMember(name, value)
            }
            normalize()
        }
    }

    // MARK: Arrays

    /// - Parameter index: at most the number of elements.
    mutating func insert(_ elements: [Piece], at index: Int) {
        if isBlock { return blocks[0].insert(elements, at: index) }
        let start = text.withBytes { $0.start(ofElement: index) }
        let isAtEnd = start == text.count
        var inserted = Piece()
        for element in elements {
            if isAtEnd, text.count > 2 || !inserted.text.isEmpty { inserted.text.append(.comma) }
            inserted.append(element)
            if !isAtEnd { inserted.text.append(.comma) }
        }
        let place = isAtEnd ? start - 1 : start
        replace(place..<place, with: inserted)
    }

    /// - Parameter indices: of existing elements.
    mutating func removeElements(_ indices: Range<Int>) {
        guard !indices.isEmpty else { return }
        if isBlock { return blocks[0].removeElements(indices) }
        let (start, next) = text.withBytes {
            ($0.start(ofElement: indices.lowerBound), $0.start(ofElement: indices.upperBound))
        }
        removeChildren(from: start, toNext: next)
    }

    // MARK: Strings

    mutating func appendString(_ suffix: JSONNode) {
        suffix.withEscapedString { suffix in
            if isBlock { return blocks[0].appendString(suffix) }
            text.splice(text.count - 1..<text.count - 1, with: suffix.array)
        }
    }
}
