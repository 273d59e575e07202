// The fields that several objects of the archive have.

internal import ApusCluster
package import ApusProtocol
internal import ApusSystem

extension WireReader {
    package mutating func offset() throws(MalformedMessage) -> Int64 { Int64(try number(below: 1 << 62)) }

    package mutating func time() throws(MalformedMessage) -> Int64 {
        Int64(try number(below: Int(LogicalClock.limit)))
    }

    package mutating func placement() throws(MalformedMessage) -> PlacementRule {
        let bytes = try string().array
        guard let rule = bytes.isEmpty ? .initial : PlacementRule(encoded: bytes) else { throw MalformedMessage() }
        return rule
    }

    mutating func slots() throws(MalformedMessage) -> SlotSet {
        var slots = SlotSet()
        for _ in 0..<(try number(below: slotCount)) {
            let first = try number(below: slotCount)
            for slot in first..<first + (try number(below: slotCount - first + 1)) { slots.insert(slot) }
        }
        return slots
    }

    package mutating func list<Element>(_ element: (inout WireReader) throws -> Element) throws -> [Element] {
        try (0..<count()).map { _ in try element(&self) }
    }
}

extension WireWriter {
    package mutating func placement(_ rule: PlacementRule) { string(rule == .initial ? [] : rule.encoded) }

    mutating func slots(_ slots: SlotSet) {
        list(slots.ranges) { writer, range in for number in [range.lowerBound, range.count] { writer.number(number) } }
    }

    /// Writes times or offsets.
    package mutating func numbers(_ numbers: Int64...) { for number in numbers { varint(UInt64(clamping: number)) } }

    package mutating func list<Element>(_ elements: [Element], _ write: (inout WireWriter, Element) -> Void) {
        number(elements.count)
        for element in elements { write(&self, element) }
    }
}
