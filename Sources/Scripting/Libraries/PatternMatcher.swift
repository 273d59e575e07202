// Matches Lua's string patterns. LuaJIT's own matcher cannot be interrupted, and some patterns take years.
//
// Source: Lua 5.1 Reference Manual, section 5.4.1.

internal import ApusProtocol

struct PatternMatcher {
    private enum Capture {
        case open(start: Int)
        case text(Range<Int>)
        /// The capture `()`.
        case offset(Int)
    }

    let text: Bytes
    /// Whether the pattern may only match where the search begins.
    let isAnchored: Bool
    private let pattern: Bytes
    private let machine: LuaMachine
    private var captures = InlineArray<32, Capture>(repeating: .offset(0))
    private var captureCount = 0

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
        for offset in start...(isAnchored ? start : text.count) {
            captureCount = 0
            if let end = try match(from: 0, at: offset, depth: 0) { return offset..<end }
        }
        return nil
    }

    // MARK: Captures

    var hasCaptures: Bool { captureCount > 0 }

    /// Pushes up to `limit` captures of the last match, or the whole match if the pattern has none. Returns their
    /// number.
    func pushCaptures(of match: Range<Int>, atMost limit: Int = .max, on stack: LuaStack) throws(LuaError) -> Int {
        let count = min(max(1, captureCount), limit)
        for index in 0..<count { try pushCapture(index, of: match, on: stack) }
        return count
    }

    func pushCapture(_ index: Int, of match: Range<Int>, on stack: LuaStack) throws(LuaError) {
        guard index < max(1, captureCount) else { throw .text("invalid capture index") }
        switch hasCaptures ? captures[index] : .text(match) {
        case .open: throw .text("unfinished capture")
        case .offset(let offset): stack.push(offset + 1)
        case .text(let range):
            try machine.step(range.count)
            stack.push(text[range])
        }
    }

    // MARK: Matching

    /// The byte of the pattern at `item`; zero after its end.
    private subscript(item: Int) -> UInt8 { item < pattern.count ? pattern[item] : 0 }

    /// Matches the pattern from `item` on with the text from `offset` on. Returns the end of the match.
    private mutating func match(from item: Int, at offset: Int, depth: Int) throws(LuaError) -> Int? {
        guard depth < Self.depthLimit else { throw .text("pattern too complex") }
        var (item, offset) = (item, offset)
        while item < pattern.count {
            switch (self[item], self[item + 1]) {
            case ("(", ")"): return try match(adding: .offset(offset), from: item + 2, at: offset, depth: depth)
            case ("(", _): return try match(adding: .open(start: offset), from: item + 1, at: offset, depth: depth)
            case (")", _): return try matchClosingCapture(from: item + 1, at: offset, depth: depth)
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
        return offset
    }

    private mutating func matchRepetition(of set: Range<Int>, at offset: Int, depth: Int) throws(LuaError) -> Int? {
        let (quantifier, rest) = (self[set.upperBound], set.upperBound + 1)
        var end = offset
        if quantifier == "-" {
            while true {
                if let result = try match(from: rest, at: end, depth: depth) { return result }
                guard try matches(set, at: end) else { return nil }
                end += 1
            }
        }
        let (least, most) = (quantifier == "+" ? offset + 1 : offset, quantifier == "?" ? offset + 1 : text.count)
        while end < most, try matches(set, at: end) { end += 1 }
        for end in stride(from: end, through: least, by: -1) {
            if let result = try match(from: rest, at: end, depth: depth) { return result }
        }
        return nil
    }

    private mutating func match(adding capture: Capture, from item: Int, at offset: Int, depth: Int) throws(LuaError)
        -> Int?
    {
        guard captureCount < captures.count else { throw .text("too many captures") }
        captures[captureCount] = capture
        captureCount += 1
        let end = try match(from: item, at: offset, depth: depth + 1)
        if end == nil { captureCount -= 1 }
        return end
    }

    private mutating func matchClosingCapture(from item: Int, at offset: Int, depth: Int) throws(LuaError) -> Int? {
        for index in (0..<captureCount).reversed() {
            guard case .open(let start) = captures[index] else { continue }
            captures[index] = .text(start..<offset)
            let end = try match(from: item, at: offset, depth: depth + 1)
            if end == nil { captures[index] = .open(start: start) }
            return end
        }
        throw .text("invalid pattern capture")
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
            switch (0..<captureCount).contains(index) ? captures[index] : nil {
            case nil, .open: throw .text("invalid capture index")
            case .offset: return nil
            case .text(let range):
                try machine.step(1 + range.count)
                let end = offset + range.count
                return end <= text.count && text[offset..<end].order(text[range]) == 0 ? (item + 2, end) : nil
            }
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

    private func matches(_ set: Range<Int>, at offset: Int) throws(LuaError) -> Bool {
        try machine.step(set.count)
        return offset < text.count && contains(set, text[offset])
    }

    private func contains(_ set: Range<Int>, _ byte: UInt8) -> Bool {
        switch self[set.lowerBound] {
        case ".": true
        case "%": Self.isMember(byte, ofClass: self[set.lowerBound + 1])
        case "[" where self[set.lowerBound + 1] == "^": !lists(byte, from: set.lowerBound + 2, to: set.upperBound - 1)
        case "[": lists(byte, from: set.lowerBound + 1, to: set.upperBound - 1)
        case let literal: literal == byte
        }
    }

    /// Whether the characters, classes and ranges between two brackets include `byte`.
    private func lists(_ byte: UInt8, from start: Int, to end: Int) -> Bool {
        var item = start
        while item < end {
            if self[item] == "%" {
                if Self.isMember(byte, ofClass: self[item + 1]) { return true }
                item += 2
            } else {
                let last = self[item + 1] == "-" && item + 2 < end ? item + 2 : item
                if self[item] <= byte, byte <= self[last] { return true }
                item = last + 1
            }
        }
        return false
    }

    private static func isMember(_ byte: UInt8, ofClass letter: UInt8) -> Bool {
        let isMember: Bool
        switch letter | 0x20 {
        case "a": isMember = byte.isLetter
        case "c": isMember = byte < 0x20 || byte == 0x7f
        case "d": isMember = byte.isDigit
        case "l": isMember = byte.isLowercase
        case "p": isMember = (0x21...0x7e).contains(byte) && !byte.isLetter && !byte.isDigit
        case "s": isMember = byte == " " || (0x09...0x0d).contains(byte)
        case "u": isMember = byte.isUppercase
        case "w": isMember = byte.isLetter || byte.isDigit
        case "x": isMember = hexDigit(byte) != nil
        case "z": isMember = byte == 0
        default: return letter == byte
        }
        return isMember == letter.isLowercase
    }
}
