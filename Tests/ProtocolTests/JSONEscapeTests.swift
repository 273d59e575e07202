// Tests the escapes in JSON strings.

import ApusProtocol
import Testing

@Suite struct `A JSON escape` {
    @Test(arguments: [(#"\n"#, 0x0A), (#"\/"#, 0x2F), (#"\u00E4"#, 0xE4), (#"\ud834\udd1e"#, 0x1D11E)])
    func `is read only if it is complete`(text: String, scalar: Int) {
        Array(text.utf8).withBytes { bytes in
            #expect(JSONEscape(in: bytes, at: 0)?.scalar == Unicode.Scalar(scalar))
            #expect(JSONEscape(in: bytes, at: 0)?.byteCount == bytes.count)
            for count in 0..<bytes.count { #expect(JSONEscape(in: bytes[0..<count], at: 0) == nil) }
        }
    }

    @Test(arguments: ["nn", #"\x41"#, #"\u00g0"#, #"\udd1e\ud834"#, #"\ud834\u0041"#])
    func `is refused if it is invalid`(text: String) {
        #expect(Array(text.utf8).withBytes { JSONEscape(in: $0, at: 0) } == nil)
    }

    @Test func `is read as it was written`() {
        let output = ReplyBuffer()
        for byte in UInt8(0)..<128 {
            JSONEscape.write(byte, to: output)
            #expect(JSONEscape(in: output.unsent, at: 0)?.scalar == Unicode.Scalar(byte))
            output.clear()
        }
    }
}
