// Matches Lua's string patterns. LuaJIT's own matcher cannot be interrupted, and some patterns take years.
//
// Source: Lua 5.1 Reference Manual, section 5.4.1.

internal import ApusProtocol

/// Memory: all matchers of a machine share its `captures`, because the compiler would copy an inline array in most
/// calls. Captures are valid until the next search, so read them before any Lua code runs.
struct PatternMatcher {
    struct Capture {
        var start = 0
        /// Negative for the capture `()`, which yields its offset.
        var end = 0
    }

    /// The captures that a match has begun. Backtracking restores this value.
    private struct Progress {
        var count = 0
        /// A bit for each capture without an end.
        var open: UInt32 = 0

        func isOpen(_ index: Int) -> Bool { open &>> index & 1 != 0 }
    }

    let text: Bytes
    /// Whether the pattern may only match where the search begins.
    let isAnchored: Bool
    private let pattern: Bytes
    private let machine: LuaMachine
    private var progress = Progress()

    static let captureLimit = 32
    private static let depthLimit = 200

    /// - Parameter allowsAnchor: whether a `^` at the beginning is special.
    init(_ pattern: Bytes, in text: Bytes, allowsAnchor: Bool = true, _ machine: LuaMachine) {
        isAnchored = allowsAnchor && !pattern.isEmpty && pattern[0] == "^"
        self.pattern = pattern[(isAnchored ? 1 : 0)..<pattern.count].beforeZero
        (self.text, self.machine) = (text, machine)
    }

    /// Returns the first match that begins at `start` or later.
    mutating func firstMatch(from start: Int) throws(LuaError) -> Range<Int>? {
        guard start <= text.count else { return nil }
        let leading = isAnchored ? nil : try leadingSet()
        var offset = start
        repeat {
            if let leading { offset = try endOfRun(of: leading, from: offset, to: text.count, isInside: false) }
            progress = Progress()
            // Most patterns that split a text are one set and a `+`.
            if let leading, leading == 0..<pattern.count - 1, self[leading.upperBound] == "+" {
                let end = try endOfRun(of: leading, from: offset, to: text.count, isInside: true)
                return end > offset ? offset..<end : nil
            }
            if let end = try match(from: 0, at: offset, depth: 0) { return offset..<end }
            offset += 1
        } while !isAnchored && offset <= text.count
        return nil
    }

    /// Returns the set that contains the first byte of every match; nil if the pattern does not begin with one.
    @inline(always)
    private func leadingSet() throws(LuaError) -> Range<Int>? {
        let item = self[0] == "(" ? 1 : 0
        switch (self[item], self[item + 1]) {
        case (0, _), ("(", _), (")", _), ("$", 0): return nil
        case ("%", let letter) where letter == "b" || letter == "f" || letter.isDigit: return nil
        default:
            let end = try endOfSet(at: item)
            return self[end] == "?" || self[end] == "*" || self[end] == "-" ? nil : item..<end
        }
    }

    // MARK: Captures

    var hasCaptures: Bool { progress.count > 0 }

    /// Pushes up to `limit` captures of the last match, or the whole match if the pattern has none. Returns their
    /// number.
    func pushCaptures(of match: Range<Int>, atMost limit: Int = .max, on stack: LuaStack) throws(LuaError) -> Int {
        let count = min(max(1, progress.count), limit)
        for index in 0..<count { try pushCapture(index, of: match, on: stack) }
        return count
    }

    func pushCapture(_ index: Int, of match: Range<Int>, on stack: LuaStack) throws(LuaError) {
        guard index < max(1, progress.count) else { throw .text("invalid capture index") }
        guard !progress.isOpen(index) else { throw .text("unfinished capture") }
        let capture = hasCaptures ? machine.captures[index] : Capture(start: match.lowerBound, end: match.upperBound)
        guard capture.end >= 0 else { return stack.push(capture.start + 1) }
        try machine.step(capture.end - capture.start)
        stack.push(text[capture.start..<capture.end])
    }

    // MARK: Matching

    /// The byte of the pattern at `item`; zero after its end.
    private subscript(item: Int) -> UInt8 {
        UInt(bitPattern: item) < UInt(bitPattern: pattern.count) ? pattern[item] : 0
    }

    /// Matches the pattern from `item` on with the text from `offset` on. Returns the end of the match.
    private mutating func match(from item: Int, at offset: Int, depth: Int) throws(LuaError) -> Int? {
        var (item, offset, depth) = (item, offset, depth)
        while depth < Self.depthLimit {
            guard item < pattern.count else { return offset }
            switch (self[item], self[item &+ 1]) {
            case ("(", let next):
                try beginCapture(at: offset, isOffset: next == ")")
                item = item &+ (next == ")" ? 2 : 1)
                depth &+= 1
            case (")", _):
                try endCapture(at: offset)
                item &+= 1
                depth &+= 1
            case ("$", 0): return offset == text.count ? offset : nil
            case ("%", let letter) where letter == "b" || letter == "f" || letter.isDigit:
                guard let next = try matchSpecial(item, at: offset) else { return nil }
                (item, offset) = next
            default:
                let set = item..<(try endOfSet(at: item))
                switch self[set.upperBound] {
                case "?", "*", "+", "-": return try matchRepetition(of: set, at: offset, depth: depth + 1)
                default:
                    guard try matches(set, at: offset) else { return nil }
                    (item, offset) = (set.upperBound, offset + 1)
                }
            }
        }
        throw .text("pattern too complex")
    }

    @inline(always)
    private mutating func matchRepetition(of set: Range<Int>, at offset: Int, depth: Int) throws(LuaError) -> Int? {
        let (quantifier, rest, before) = (self[set.upperBound], set.upperBound + 1, progress)
        var end = offset
        if quantifier == "-" {
            while true {
                if let result = try match(from: rest, at: end, depth: depth) { return result }
                guard try matches(set, at: end) else { return nil }
                end += 1
                progress = before
            }
        }
        let (least, most) = (quantifier == "+" ? offset + 1 : offset, quantifier == "?" ? offset + 1 : text.count)
        end = try endOfRun(of: set, from: offset, to: min(most, text.count), isInside: true)
        if rest == pattern.count, depth < Self.depthLimit { return end >= least ? end : nil }
        while end >= least {
            if let result = try match(from: rest, at: end, depth: depth) { return result }
            end -= 1
            progress = before
        }
        return nil
    }

    @inline(always)
    private mutating func beginCapture(at offset: Int, isOffset: Bool) throws(LuaError) {
        guard progress.count < Self.captureLimit else { throw .text("too many captures") }
        machine.captures[progress.count] = Capture(start: offset, end: -1)
        if !isOffset { progress.open |= 1 &<< progress.count }
        progress.count &+= 1
    }

    /// Ends the innermost open capture.
    @inline(always)
    private mutating func endCapture(at offset: Int) throws(LuaError) {
        guard progress.open != 0 else { throw .text("invalid pattern capture") }
        let index = 31 &- progress.open.leadingZeroBitCount
        machine.captures[index].end = offset
        progress.open ^= 1 &<< index
    }

    /// Matches `%b()`, `%f[set]` or `%1`. Returns where the pattern and the text continue.
    private func matchSpecial(_ item: Int, at offset: Int) throws(LuaError) -> (item: Int, offset: Int)? {
        switch self[item + 1] {
        case "b":
            guard item + 3 < pattern.count else { throw .text("unbalanced pattern") }
            return try endOfBalanced(self[item + 2], self[item + 3], at: offset).map { (item + 4, $0) }
        case "f":
            guard self[item + 2] == "[" else { throw .text("missing '[' after '%f' in pattern") }
            let set = item + 2..<(try endOfSet(at: item + 2))
            let (before, after) = (offset > 0 ? text[offset - 1] : 0, offset < text.count ? text[offset] : 0)
            return !contains(set, before) && contains(set, after) ? (set.upperBound, offset) : nil
        case let digit:
            let index = Int(digit) - Int(UInt8(ascii: "1"))
            guard (0..<progress.count).contains(index), !progress.isOpen(index) else {
                throw .text("invalid capture index")
            }
            let capture = machine.captures[index]
            guard capture.end >= 0 else { return nil }
            let earlier = text[capture.start..<capture.end]
            try machine.step(1 + earlier.count)
            let end = offset + earlier.count
            return end <= text.count && text[offset..<end].order(earlier) == 0 ? (item + 2, end) : nil
        }
    }

    private func endOfBalanced(_ opening: UInt8, _ closing: UInt8, at offset: Int) throws(LuaError) -> Int? {
        guard offset < text.count, text[offset] == opening else { return nil }
        var openCount = 1
        for end in offset + 1..<text.count {
            try machine.step()
            openCount += text[end] == closing ? -1 : text[end] == opening ? 1 : 0
            if openCount == 0 { return end + 1 }
        }
        return nil
    }

    // MARK: Sets of characters: `x`, `.`, `%a` and `[a-z]`

    @inline(always)
    private func endOfSet(at item: Int) throws(LuaError) -> Int {
        switch self[item] {
        case "%":
            guard item + 1 < pattern.count else { throw .text("malformed pattern (ends with '%')") }
            return item + 2
        case "[":
            var end = self[item + 1] == "^" ? item + 2 : item + 1
            repeat {
                guard end < pattern.count else { throw .text("malformed pattern (missing ']')") }
                end += self[end] == "%" ? 2 : 1
            } while self[end] != UInt8(ascii: "]")
            try machine.step(end - item)
            return end + 1
        default: return item + 1
        }
    }

    @inline(always)
    private func matches(_ set: Range<Int>, at offset: Int) throws(LuaError) -> Bool {
        try machine.step(set.count)
        return offset < text.count && contains(set, text[offset])
    }

    /// Skips the bytes that are inside the set, or those that are outside it. Returns the offset of the next byte.
    @inline(always)
    private func endOfRun(of set: Range<Int>, from start: Int, to limit: Int, isInside: Bool) throws(LuaError) -> Int {
        var end = start
        repeat {
            // Steps are counted in batches, which are small enough that a script can be aborted in time.
            let (first, last) = (end, min(limit, end + (set.count < 64 ? 256 : 1)))
            if self[set.lowerBound] == "%" {
                let members = ByteClass(self[set.lowerBound + 1])
                while end < last, members.contains(text[end]) == isInside { end += 1 }
            } else if set.count == 4, self[set.lowerBound + 1] == "^" {
                let excluded = self[set.lowerBound + 2]
                while end < last, (text[end] != excluded) == isInside { end += 1 }
            } else {
                while end < last, contains(set, text[end]) == isInside { end += 1 }
            }
            try machine.step((end - first + 1) * set.count)
            if end < last { break }
        } while end < limit
        return end
    }

    @inline(always)
    private func contains(_ set: Range<Int>, _ byte: UInt8) -> Bool {
        switch self[set.lowerBound] {
        case ".": true
        case "%": ByteClass(self[set.lowerBound + 1]).contains(byte)
        case "[" where self[set.lowerBound + 1] == "^": !lists(byte, from: set.lowerBound + 2, to: set.upperBound - 1)
        case "[": lists(byte, from: set.lowerBound + 1, to: set.upperBound - 1)
        case let literal: literal == byte
        }
    }

    /// Whether the characters, classes and ranges between two brackets include `byte`.
    @inline(always)
    private func lists(_ byte: UInt8, from start: Int, to end: Int) -> Bool {
        var item = start
        while item < end {
            if self[item] == "%" {
                if ByteClass(self[item + 1]).contains(byte) { return true }
                item += 2
            } else {
                let last = self[item + 1] == "-" && item + 2 < end ? item + 2 : item
                if self[item] <= byte, byte <= self[last] { return true }
                item = last + 1
            }
        }
        return false
    }
}
