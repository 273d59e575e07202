// Tests the shortcuts of KEYS and SCAN against the general matching of patterns.

import ApusProtocol
import Testing

@testable import ApusCommands

@Suite struct `A pattern for keys` {
    @Test func `fits the keys that the general matching finds`() {
        let letters: [[UInt8]] = [[]] + "ab*?[]\\".utf8.map { [$0] }
        let pairs = letters.flatMap { first in letters.map { first + $0 } }
        for pattern in pairs.flatMap({ pair in letters.map { pair + $0 } }) {
            pattern.withBytes { pattern in
                let subject = KeyPattern(pattern)
                let wrong = pairs.filter { key in key.withBytes { subject.fits($0) != globMatches(pattern, $0) } }
                #expect(wrong.isEmpty, "\(pattern.text)")
            }
        }
    }
}
