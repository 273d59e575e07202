// Collects and sorts the elements for SORT.
//
// Integer-encoded values stay numbers. The bytes of all other elements and weights (the values that BY looks up) share
// one array. Sorting moves only 16 bytes per element, and compares texts only if their 64-bit sort keys are equal.

internal import ApusKeyspace
internal import ApusProtocol

struct SortElements {
    /// An element or its weight.
    private enum Text {
        case integer(Int64)
        /// The position of its bytes in `bytes`.
        case bytes(Range<Int>)
    }

    private struct Item {
        /// The sort key: the weight's numeric value, or its first eight bytes with ALPHA; inverted with DESC. A lower
        /// rank sorts first.
        var rank: UInt64 = 0
        /// The index of the element in `elements`.
        let index: Int
    }

    private var bytes: [UInt8] = []
    private var elements: [Text] = []
    /// The weights, which are compared instead of the elements; nil for an element without one. Empty if the elements
    /// themselves are compared.
    private var weights: [Text?] = []
    private var items: [Item] = []

    var count: Int { items.count }

    // MARK: Collecting

    /// Collects the elements of `key`. If the request asks for no sorting, only the range of LIMIT is collected.
    mutating func collect(_ call: Call, _ key: Key, _ request: inout SortRequest) throws(CommandError) {
        guard let entry = call.read(key) else { return }
        let keyspace = call.keyspace(of: key)
        switch entry.type {
        case .list:
            let list = ListValue(entry: entry, keyspace: keyspace)
            let range = request.isSorted ? 0..<list.count : request.range(of: list.count)
            guard !range.isEmpty else { return }
            try call.prepareToVisit(range.count * request.stepsPerElement)
            reserve(range.count)
            let backwards = request.isDescending && !request.isSorted
            list.visit(from: backwards ? list.count - 1 - range.lowerBound : range.lowerBound, backwards: backwards) {
                append($0)
                return items.count < range.count
            }
        case .set:
            if !request.isSorted, request.destination != nil || call.host.isInScript { request.sortAlphabetically() }
            let set = SetValue(entry: entry, keyspace: keyspace)
            let count = set.unexpiredCount
            request.readsVolatileSet = set.isVolatile
            let range = request.isSorted ? 0..<count : request.range(of: count)
            try call.prepareToVisit(range.count * request.stepsPerElement)
            var index = 0
            set.forEach { member in
                if range.contains(index) { append(member) }
                index += 1
                return index < range.upperBound
            }
        case .sortedSet:
            let set = SortedSetValue(entry: entry, keyspace: keyspace)
            var range = request.isSorted ? 0..<set.count : request.range(of: set.count)
            let reversed = request.isDescending && !request.isSorted
            if reversed { range = set.count - range.upperBound..<set.count - range.lowerBound }
            try call.prepareToVisit(range.count * request.stepsPerElement)
            set.forEach(in: range, reversed: reversed) { member, _ in append(member) }
        default: throw .wrongType
        }
    }

    private mutating func reserve(_ count: Int) {
        elements.reserveCapacity(count)
        items.reserveCapacity(count)
    }

    private mutating func append(_ element: StringValue) {
        items.append(Item(index: elements.count))
        elements.append(keep(element))
    }

    private mutating func keep(_ value: StringValue) -> Text {
        switch value {
        case .integer(let number): return .integer(number)
        case .bytes(let text):
            let start = bytes.count
            bytes.append(text)
            return .bytes(start..<bytes.count)
        }
    }

    /// Lends an element to `body`, which must not change `bytes`.
    @inline(__always)
    private func withElement<Result>(_ index: Int, _ body: (StringValue) -> Result) -> Result {
        bytes.withBytes { Self.withText(elements[index], in: $0, body) }
    }

    @inline(__always)
    private static func withText<Result>(_ text: Text, in bytes: Bytes, _ body: (StringValue) -> Result) -> Result {
        switch text {
        case .integer(let number): body(.integer(number))
        case .bytes(let range): body(.bytes(bytes[range]))
        }
    }

    // MARK: Computing weights

    /// Finds the weight of each element. A missing weight counts as zero, or with ALPHA as less than any text.
    mutating func weigh(_ call: Call, _ request: inout SortRequest) throws(CommandError) {
        if request.weight != nil {
            weights.reserveCapacity(elements.count)
            for index in elements.indices { weights.append(fetchWeight(of: index, call, &request)) }
        }
        let (isAlphabetic, isDescending) = (request.isAlphabetic, request.isDescending)
        let isEveryNumber = bytes.withBytes { bytes in
            for place in items.indices {
                let weight = weights.isEmpty ? elements[items[place].index] : weights[items[place].index]
                guard let rank = Self.rank(of: weight, isAlphabetic, in: bytes, call) else { return false }
                items[place].rank = isDescending ? ~rank : rank
            }
            return true
        }
        guard isEveryNumber else { throw .text("ERR One or more scores can't be converted into double") }
    }

    /// Returns the sort key for `weight`; nil if the sort is numeric and the weight is not a number.
    private static func rank(of weight: Text?, _ isAlphabetic: Bool, in bytes: Bytes, _ call: Call) -> UInt64? {
        guard let weight else { return isAlphabetic ? 0 : 0.0.rank }
        if case .integer(let number) = weight, !isAlphabetic { return Double(number).rank }
        return withText(weight, in: bytes) {
            $0.withBytes { isAlphabetic ? $0.rank : parseDouble($0, allowsHexadecimal: call.host.isReplaying)?.rank }
        }
    }

    private mutating func fetchWeight(of index: Int, _ call: Call, _ request: inout SortRequest) -> Text? {
        withElement(index) { $0.withBytes { request.weight?.substitute($0) } }
        guard let pattern = request.weight else { return nil }
        return call.dereference(pattern) { value in value.map { keep($0) } }
    }

    // MARK: Sorting

    /// Sorts the elements and keeps only the requested range.
    mutating func sort(_ request: inout SortRequest) {
        let range = request.range(of: items.count)
        let (isDescending, isAlphabetic) = (request.isDescending, request.isAlphabetic)
        // The closure reads the elements through a pointer. An array would be retained and released for each
        // comparison.
        let sorted = bytes.withBytes { bytes in
            guard isAlphabetic, !weights.isEmpty else {
                return unsafe elements.withUnsafeBufferPointer { texts in
                    first(range.upperBound, isDescending) { unsafe Self.order(texts[$0], texts[$1], in: bytes) }
                }
            }
            return unsafe weights.withUnsafeBufferPointer { texts in
                first(range.upperBound, isDescending) { unsafe Self.order(texts[$0], texts[$1], in: bytes) }
            }
        }
        items = Array(sorted[range])
    }

    /// Returns at least the first `count` items, sorted.
    ///
    /// - Parameter textOrder: compares the elements at two indices, or their weights, if the ranks are equal.
    @inline(__always)
    private func first(_ count: Int, _ isDescending: Bool, _ textOrder: (Int, Int) -> Int) -> [Item] {
        Self.first(count, of: items) { one, other in
            if one.rank != other.rank { return one.rank < other.rank }
            let order = textOrder(one.index, other.index)
            // Equal elements keep their order.
            return order == 0 ? one.index < other.index : (order < 0) != isDescending
        }
    }

    @inline(never)
    private static func order(_ one: Text?, _ other: Text?, in bytes: Bytes) -> Int {
        guard let one, let other else { return (one == nil ? 0 : 1) - (other == nil ? 0 : 1) }
        if case .bytes(let one) = one, case .bytes(let other) = other { return bytes[one].order(bytes[other]) }
        return withText(one, in: bytes) { one in
            withText(other, in: bytes) { other in one.withBytes { one in other.withBytes { one.order($0) } } }
        }
    }

    /// Returns a sorted array that begins with the first `count` of `items`. For a small `count`, this avoids a full
    /// sort: most items are compared only with the last of the best `count` found so far.
    @inline(__always)
    private static func first(_ count: Int, of items: [Item], by precedes: (Item, Item) -> Bool) -> [Item] {
        guard count < items.count / 4 else { return items.sorted(by: precedes) }
        guard count > 0 else { return [] }
        var found: [Item] = []
        found.reserveCapacity(2 * count)
        var last: Item?
        for item in items {
            if let last, !precedes(item, last) { continue }
            found.append(item)
            guard found.count == 2 * count else { continue }
            found.sort(by: precedes)
            found.removeLast(count)
            last = found[count - 1]
        }
        found.sort(by: precedes)
        return Array(found.prefix(count))
    }

    // MARK: Returning results

    /// Visits the results for each element: the element itself, or the values of the GET patterns; nil for missing
    /// values.
    func forEachResult(_ call: Call, _ request: inout SortRequest, _ body: (StringValue?) -> Void) {
        for item in items {
            guard !request.fetches.isEmpty else {
                withElement(item.index) { body($0) }
                continue
            }
            for place in request.fetches.indices {
                if request.fetches[place].isElement {
                    withElement(item.index) { body($0) }
                } else {
                    withElement(item.index) { $0.withBytes { request.fetches[place].substitute($0) } }
                    call.dereference(request.fetches[place], body)
                }
            }
        }
    }
}

extension Double {
    /// An unsigned integer that sorts in the same order as the `Double`. −0 and +0 have the same rank.
    fileprivate var rank: UInt64 {
        let bits = (self + 0).bitPattern
        return bits >> 63 == 0 ? bits | 1 << 63 : ~bits
    }
}

extension Bytes {
    /// The first eight bytes as a big-endian integer, padded with zeros, so that a lower rank means a lower text.
    fileprivate var rank: UInt64 {
        guard count < 8 else { return word64(at: 0).byteSwapped }
        var rank: UInt64 = 0
        for index in 0..<8 { rank = rank << 8 | (index < count ? UInt64(self[index]) : 0) }
        return rank
    }
}
