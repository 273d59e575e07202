// The memory of the values that can be neither packed nor tiered, as the sums of all primaries.

package struct NeverColdValues: Encodable, Sendable {
    package let smallBytes: Int
    package let largeBytes: Int
    package let typeBytes: Int

    /// Nil if no primary reports such values.
    init?(_ owners: [Survey.Node]) {
        func sum(_ reason: String) -> Int { owners.reduce(0) { $0 + $1.info.number("never_cold_\(reason)_bytes") } }
        (smallBytes, largeBytes, typeBytes) = (sum("small"), sum("large"), sum("type"))
        guard smallBytes + largeBytes + typeBytes > 0 else { return nil }
    }

    package var text: String {
        let reasons = [
            (smallBytes, "are too small"), (largeBytes, "are too large"), (typeBytes, "have a type that stays hot"),
        ]
        let list = reasons.filter { $0.0 > 0 }.map { "\(byteText($0.0)) \($0.1)" }.joined(separator: ", ")
        return "About \(byteText(smallBytes + largeBytes + typeBytes)) of values can never become cold: \(list)."
    }
}

extension Examination {
    package var neverCold: NeverColdValues? { NeverColdValues(survey.owners) }
}
