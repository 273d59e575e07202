// Tests how the file of `cluster-secret-file` is read.

import ApusConfiguration
import Testing

@Suite struct `A secret file` {
    @Test func `in UTF-16 keeps its bytes for older members, but not the rest of its line end`() throws {
        let file = try #require(SecretFile([0xFF, 0xFE, 0x61, 0, 0x62, 0, 0x0A, 0]))

        #expect(file.secrets == [Array("ab".utf8)])
        #expect(file.spellings.map(\.bytes) == [[0xFF, 0xFE, 0x61, 0, 0x62, 0]])
    }

    @Test(arguments: 0..<20)
    func `with any bytes has no empty secret`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let alphabet: [UInt8] = [0, 9, 10, 13, 32, 0x61, 0xD8, 0xEF, 0xBB, 0xBF, 0xFE, 0xFF]
        for _ in 0..<500 {
            let bytes = (0..<Int.random(in: 0...9, using: &random)).compactMap { _ in
                alphabet.randomElement(using: &random)
            }
            guard let file = SecretFile(bytes) else { continue }

            #expect((1...2).contains(file.secrets.count) && !file.secrets.contains([]))
            #expect(file.spellings.allSatisfy { file.secrets.contains($0.secret) && !$0.bytes.isEmpty })
        }
    }
}
