// Tests the writing of hexadecimal digits.

import ApusProtocol
import Testing

@Suite struct `Hexadecimal text` {
    @Test func `has two digits for each byte`() {
        #expect(([0x00, 0x09, 0xA0, 0xFF] as [UInt8]).hexText == "0009a0ff")
        #expect(UInt8(10).hexText == "0a")
        #expect(UInt64(0x1_0000_BEEF).hexText == "000000010000beef")
    }
}
