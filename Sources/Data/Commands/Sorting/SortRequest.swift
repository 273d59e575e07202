// Parses the options of SORT: the pattern to sort by, the limits, and the patterns to return for each element.

internal import ApusKeyspace
internal import ApusProtocol

/// The options after the key of SORT.
struct SortRequest {
    /// The pattern whose values are compared; nil if the elements themselves are compared.
    var weight: SortPattern?
    /// The patterns whose values are returned for each element; empty if the elements themselves are returned.
    var fetches: [SortPattern] = []
    /// The argument index of the key after STORE; nil without STORE.
    private(set) var destination: Int?
    /// Whether elements are sorted. A BY pattern without an asterisk turns this off, until `sortAlphabetically`.
    private(set) var isSorted = true
    private(set) var isDescending = false
    /// Whether elements are compared as bytes, not as numbers.
    private(set) var isAlphabetic = false
    private var offset: Int64 = 0
    private var count: Int64 = -1

    init(_ call: Call, mayStore: Bool) throws(CommandError) {
        let arguments = call.arguments
        var index = 2
        while index < arguments.count {
            let (word, left) = (arguments[index], arguments.count - index - 1)
            if word.isWord("ASC") {
                isDescending = false
            } else if word.isWord("DESC") {
                isDescending = true
            } else if word.isWord("ALPHA") {
                isAlphabetic = true
            } else if word.isWord("LIMIT"), left >= 2 {
                (offset, count) = (try call.integer(index + 1), try call.integer(index + 2))
                index += 2
            } else if word.isWord("STORE"), mayStore, left >= 1 {
                destination = index + 1
                index += 1
            } else if word.isWord("BY"), left >= 1 {
                try setWeight(call, SortPattern(arguments[index + 1]))
                index += 1
            } else if word.isWord("GET"), left >= 1 {
                let pattern = SortPattern(arguments[index + 1])
                guard pattern.isElement || pattern.isInReach(of: call) else {
                    throw .text(
                        "ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots."
                    )
                }
                guard call.host.mayReadAllKeys else {
                    throw .text("ERR GET option of SORT denied due to insufficient ACL permissions.")
                }
                fetches.append(pattern)
                index += 1
            } else {
                throw .syntax
            }
            index += 1
        }
    }

    private mutating func setWeight(_ call: Call, _ pattern: SortPattern) throws(CommandError) {
        guard pattern.hasAsterisk else { return isSorted = false }
        guard pattern.isInReach(of: call) else {
            throw .text(
                "ERR BY option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots."
            )
        }
        guard call.host.mayReadAllKeys else {
            throw .text("ERR BY option of SORT denied due to insufficient ACL permissions.")
        }
        weight = pattern
    }

    /// The estimated cost of each element for `Call.prepareToVisit`, where reading an element costs 1.
    var stepsPerElement: Int { isSorted ? 4 : 1 }

    var readsVolatileSet = false

    /// Whether a replica could compute another result. This has two causes: a replica keeps expired elements until
    /// the primary removes them; and with BY and ALPHA, ties keep the iteration order of a set, which may differ on a
    /// replica.
    var mayDifferOnReplica: Bool {
        readsVolatileSet || weight?.field != nil || fetches.contains { $0.field != nil }
            || weight != nil && isAlphabetic
    }

    /// Turns an unsorted request into an ALPHA sort of the elements. STORE and scripts need this for a deterministic
    /// result, because sets have no fixed order.
    mutating func sortAlphabetically() {
        (weight, isSorted, isAlphabetic) = (nil, true, true)
    }

    /// Returns the requested positions in a result of `count` elements.
    func range(of count: Int) -> Range<Int> {
        let start = min(max(Int(offset), 0), count)
        guard self.count >= 0 else { return start..<count }
        return start..<start + min(Int(self.count), count - start)
    }

    // MARK: Before the call runs

    /// Returns the position of the key that gets the result, which follows the last STORE.
    static func destination(in arguments: Arguments) -> Int? {
        var destination: Int?
        forEachOption(in: arguments) { index in
            if arguments[index].isWord("STORE") { destination = index + 1 }
        }
        return destination
    }

    /// Whether a pattern refers to keys that are not among the arguments.
    static func namesOtherKeys(_ arguments: Arguments) -> Bool {
        var does = false
        forEachOption(in: arguments) { index in
            guard arguments[index].isWord("BY") || arguments[index].isWord("GET") else { return }
            if SortPattern(arguments[index + 1]).hasAsterisk { does = true }
        }
        return does
    }

    /// Whether a pattern is out of reach for a node that has only the slot of the sorted key.
    static func namesOtherSlots(_ arguments: Arguments) -> Bool {
        var does = false
        forEachOption(in: arguments) { index in
            let pattern = SortPattern(arguments[index + 1])
            guard
                arguments[index].isWord("GET")
                    ? !pattern.isElement : arguments[index].isWord("BY") && pattern.hasAsterisk
            else { return }
            if !pattern.stays(in: hashSlot(of: arguments[1])) { does = true }
        }
        return does
    }

    /// Visits the position of each option keyword, unless the keyword is the last argument.
    private static func forEachOption(in arguments: Arguments, _ visit: (Int) -> Void) {
        var index = 2
        while index + 1 < arguments.count {
            let word = arguments[index]
            visit(index)
            if word.isWord("LIMIT") {
                index += 3
            } else {
                index += word.isWord("BY") || word.isWord("GET") || word.isWord("STORE") ? 2 : 1
            }
        }
    }
}
