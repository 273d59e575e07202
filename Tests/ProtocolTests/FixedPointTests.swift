// Compares the fast decimal formats with C's `printf`.

import Glibc
import Testing

@testable import ApusProtocol

private func printed(_ format: String, _ number: Double) -> String {
    var text = [CChar](repeating: 0, count: 400)
    let count = unsafe withVaList([number]) { unsafe vsnprintf(&text, 400, format, $0) }
    return String(decoding: text.prefix(Int(count)).map(UInt8.init), as: UTF8.self)
}

@Test func `decimal places have the digits of printf`() {
    var random = SeededRandom(state: 1)
    let powers = (-20...18).compactMap { Double("1e\($0)") }.flatMap { [$0.nextDown, $0, $0.nextUp] }
    let ties = (1...200).map { Double($0) / 32 } + [0, 0.99995, 9.999_999_999_999_999, 0x1p52, 0x1p-60]
    let others = (0..<20_000).map { _ in
        Double(
            sign: .plus,
            exponent: .random(in: -70...60, using: &random),
            significand: .random(in: 1..<2, using: &random)
        )
    }
    for number in (powers + ties + others).flatMap({ [$0, -$0] }) {
        #expect(withLongText(number) { $0.text } == printed("%.17g", number))
        #expect(withFixedText(number, digitsAfterPoint: 4) { $0.text } == printed("%.4f", number))
        #expect(withLongDoubleText(ofDouble: number) { $0.text } == withLongDoubleText(LongDouble(number)) { $0.text })
    }
}
